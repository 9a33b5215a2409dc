package program

import (
	"context"
	"log/slog"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Feature describes an extension of cqrsflow. It is the only way in which a package can extend the core, which is
// cqrsflow without any feature. All fields except Name are optional. A Feature must not have state, because several
// Apps may share it.
type Feature struct {
	// Name is the name of the feature's package.
	Name string
	// Settings is the feature's section of the settings. Leave its Name empty. config.Of returns the values.
	Settings config.Section
	// Roles are the roles that the feature adds. A role of the core can be listed to add to its RequiredKeys.
	Roles []config.Role
	// Check returns an error if the settings are incomplete for the roles of a process. local is true if missing
	// secrets will be generated.
	Check func(s *config.Settings, local bool) error
	// CheckFiles returns the mistakes in the files that the feature's settings name, for `cqrsflow config check`. It
	// ignores the selected roles and missing settings, and neither connects to a server nor writes a file.
	CheckFiles func(*Program, *config.Settings) error

	// Aggregates are served by the HTTP API like the application's aggregates. Closed aggregates are not served.
	Aggregates, Closed []*aggregates.Type
	// Entries are added like the application's parts, for an aggregate that needs a list or a deadline.
	Entries []Entry
	// Consumers returns the feature's consumers of the log.
	Consumers func(*Program, *config.Settings) []consumerserver.Definition
	// Describe returns the feature's other consumers, such as those of foreign topics.
	Describe func(*Program) []consumerinfo.Description
	// Policies are added to the built-in policies.
	Policies []policy.Source
	// Endpoints are the feature's operations on the public port. Other parts cannot use their paths. Served has their
	// handlers.
	Endpoints []api.Endpoint

	CommandLine CommandLineHooks
	Vault       VaultHooks
	Recovery    RecoveryHooks
	Embedded    EmbeddedHooks

	// The following functions are called when a process starts, in this order. See app.App.start.

	// Override changes the clock or the settings before anything has used them. It is for tests.
	Override func(*process.Host) error
	// Prepare does what can fail before any server has started, so that `dev --reset` deletes nothing before a mistake
	// is reported. A feature that provides servers opens their ports, and returns the function that starts them. Other
	// features return nil, and the error that Open would return later.
	Prepare func(*Program, *process.Host) (StartServers, error)
	// Tracer starts the export of telemetry, and returns the tracer or nil. The application's own tracer has priority.
	Tracer func(ctx context.Context, host *process.Host, metrics prometheus.Gatherer) trace.Tracer
	// Open reads the feature's files and creates its clients, before any role starts. It is called once, and must not
	// fail because a server is unavailable.
	Open func(context.Context, *Program, *process.Env) (Extension, error)
}

// CommandLineHooks add subcommands, and extend the built-in ones.
type CommandLineHooks struct {
	// Commands returns the feature's subcommands, for package cli. See package cmdline.
	Commands func(*Program) []Command
	// Keys creates the feature's keys in dir, unless they exist, and returns their paths. New keys get the given ID.
	Keys func(dir, id string) ([]string, error)
	// ClientSecrets lists the secret settings that subcommands take from `cqrsflow dev`. It maps the key of each
	// setting to the file that the feature passes to process.Host.Secret.
	ClientSecrets map[string]string
	// Doctor checks the feature's dependencies for the roles that the settings select, without changing anything. It
	// returns the problem that it has found as the error.
	Doctor func(context.Context, *Program, *config.Settings) (Diagnosis, error)
}

// VaultHooks give subcommands the keys of personal data. A program with personal fields needs one feature that has
// them. That feature must also return an Extension.Vault.
type VaultHooks struct {
	// Cipher returns the cipher of personal data, and a function that closes its connections.
	Cipher func(*config.Settings) (cipher personal.Cipher, release func(), err error)
	// KeyBackup saves and restores the keys of the Cipher.
	KeyBackup *KeyBackup
}

// RecoveryHooks protect the state that a feature has outside the log, through backups and after losses of data.
type RecoveryHooks struct {
	// Backup saves that state into backups, and restores it.
	Backup *Backup
	// AccountsBackup saves and restores the feature's user accounts.
	AccountsBackup *AccountsBackup
	// Recovered adapts the feature's state in PostgreSQL to a log that `cqrsflow recover` has recovered. No role is
	// running. It can be called again for the same loss. The notes are sentences for the operator.
	Recovered func(context.Context, BackupSystem, LogLoss) (notes []string, err error)
	// DatabaseLost is called by a running process that notices that PostgreSQL was lost, or restored to an earlier
	// time. The feature's tables may be missing. It must be quick, because the consumers are paused only after it has
	// succeeded. It can be called again for the same loss.
	DatabaseLost func(context.Context, pg.DB) error
}

// EmbeddedHooks concern the data of the embedded servers while no role is running.
type EmbeddedHooks struct {
	// Reset deletes what the feature keeps for a database on other servers, before `dev --reset` deletes that database.
	Reset func(ctx context.Context, settings *config.Settings) error
	// ResetAggregates deletes the feature's state for aggregate types whose events `cqrsflow dev` has deleted. After an
	// interruption, it is called again.
	ResetAggregates func(ctx context.Context, settings *config.Settings, types []string) error
	// StartKafka starts the embedded Kafka of a process that is not running, for subcommands such as `cqrsflow
	// recover`, and sets the broker's address in the settings. StartPostgres does the same for PostgreSQL. Call it only
	// after StartKafka has started a broker, which proves that the process is not running.
	StartKafka, StartPostgres func(context.Context, *config.Settings, *slog.Logger) (stop func() error, err error)
}

// firstFeature returns the first feature that meets a condition, or the zero Feature, which has no hooks.
func (p *Program) firstFeature(matches func(*Feature) bool) *Feature {
	if i := slices.IndexFunc(p.Features, matches); i >= 0 {
		return p.Features[i]
	}

	return &Feature{}
}

// OnDatabaseLoss returns the functions RecoveryHooks.DatabaseLost of the program.
func (p *Program) OnDatabaseLoss() (handlers []func(context.Context, pg.DB) error) {
	for _, feature := range p.Features {
		if feature.Recovery.DatabaseLost != nil {
			handlers = append(handlers, feature.Recovery.DatabaseLost)
		}
	}

	return handlers
}

// Command is a subcommand of the command line.
type Command struct {
	Name, Help string
	// Group is the heading under which --help lists the command, such as "Security".
	Group string
	// Grammar points to a struct that declares the flags and arguments for kong, the command-line parser.
	Grammar any
}

// Diagnosis is the result of CommandLineHooks.Doctor.
type Diagnosis struct {
	// Subject names the checked dependency. It is empty if there is nothing to check.
	Subject string
	// Notes are hints for the operator, which are not problems.
	Notes []string
}

// StartServers starts servers, and sets their addresses in the settings. The notes are lines for the first screen of
// `cqrsflow dev`.
type StartServers func(context.Context) (notes []string, err error)
