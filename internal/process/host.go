package process

import (
	"log/slog"
	"path/filepath"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// DrainTimeout is how long requests and batches may continue when the process stops. It is shorter than the timeout of
// the whole stop, so that there is time to close the remaining components.
const DrainTimeout = lifecycle.DefaultStopTimeout * 4 / 5

// Host is the process itself: its settings, its log, its clock and its goroutines.
type Host struct {
	Settings *config.Settings
	Log      *slog.Logger
	// Group runs the goroutines of the process, and stops them in order.
	Group *lifecycle.Group
	// Clock has the application's time, which recorded times and deadlines use. It is the real time, except in tests.
	// Timeouts and leases always use the real time.
	Clock clock.Clock
	// Standalone is true if cqrsflow controls the whole process and opens the public port. Otherwise, the application
	// serves the App as an http.Handler.
	Standalone bool
	// Local is true if Kafka is embedded. The process then creates its topics, and keeps its secrets in the data
	// directory.
	Local bool
	// SharesKafka is true if a Local process uses a Kafka that also has the topics of others. Package cqrsflowtest sets
	// it.
	SharesKafka bool
	// Embedding is nil if the process must not start servers.
	Embedding *Embedding
}

// Embedding lets the feature "embedded" start Kafka and PostgreSQL, unless the settings contain their addresses.
type Embedding struct {
	// Reset deletes the data of the embedded servers first.
	Reset bool
	// ResetAggregates names the logs whose data is deleted first.
	ResetAggregates []string
	// IsDisposable is true if the data belongs to a test, so that it need not survive a crash of the machine, and no
	// other executable gets it.
	IsDisposable bool
	// TrustsLoopback is true if unsigned records get all rights, unless other machines can reach the embedded Kafka or
	// principal.trusted_topics is set. Only `cqrsflow dev` sets it.
	TrustsLoopback bool
	// ExplainsFailures is true if the sender of a command learns why the application's code has failed. Only
	// `cqrsflow dev` sets it, because the cause reveals internal details.
	ExplainsFailures bool
}

// ExplainsFailures reports whether Embedding.ExplainsFailures is set.
func (h *Host) ExplainsFailures() bool { return h.Embedding != nil && h.Embedding.ExplainsFailures }

// Has reports whether the process has at least one of the roles.
func (h *Host) Has(roles ...string) bool { return HasRole(h.Settings, roles...) }

// Public reports whether a role of the process is served on the public port.
func (h *Host) Public() bool { return IsPublic(h.Settings) }

// Now returns the application's time according to this machine.
func (h *Host) Now() time.Time { return h.Clock.Now() }

// Secret sets *value to the content of a file in the data directory. If the file does not exist, Secret creates it with
// a random secret that begins with prefix. Secret does nothing unless the process is Local and *value is empty.
func (h *Host) Secret(value *string, file, prefix string) error {
	return h.fillSecret(value, file, func(path string) (string, error) { return datadir.EnsureSecret(path, prefix) })
}

// Token is like Secret, but creates a bearer token.
func (h *Host) Token(value *string, file string) error {
	return h.fillSecret(value, file, datadir.EnsureToken)
}

func (h *Host) fillSecret(value *string, file string, ensure func(path string) (string, error)) (err error) {
	if !h.Local || *value != "" {
		return nil
	}

	if err := datadir.Claim(h.Settings, datadir.Secrets); err != nil {
		return err
	}

	*value, err = ensure(filepath.Join(h.Settings.General.Data, datadir.Secrets, file))
	return err
}

// Proxies returns the trusted proxies in front of this process.
func (h *Host) Proxies() api.Proxies {
	var proxies api.Proxies
	for _, text := range h.Settings.Roles.Proxies {
		if network, err := config.ParseNetwork(text); err == nil { // The setting was validated when it was loaded.
			proxies = append(proxies, network)
		}
	}

	return proxies
}
