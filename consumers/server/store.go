package server

import (
	"context"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

type (
	// Store is the PostgreSQL database with the read models, and with the progress of subscribers.
	Store = postgres.Store
	// StoredVersion is a version of a consumer in a Store.
	StoredVersion = postgres.StoredVersion
	// Copy is a version of a read model that has read the events of some logs.
	Copy = postgres.Copy
	// Comparison is the result of comparing a read model with its source.
	Comparison = postgres.Comparison
	// Diff is what the new version of a read model changes.
	Diff = postgres.Diff
	// TableDiff is the part of a Diff for one table.
	TableDiff = postgres.TableDiff
	// DiffOptions configures Verifier.Diff.
	DiffOptions = postgres.DiffOptions
)

// OpenStore connects to the database that the settings describe. It changes nothing in the database. Errors wrap
// event.ErrConfig or event.ErrUnavailable. The caller must close the store.
func OpenStore(ctx context.Context, settings *config.Settings, log *slog.Logger) (*Store, error) {
	return postgres.Open(ctx, storeConfig(settings, log))
}

// MigrateStore creates or updates the shared tables, and the tables of the given read models. Several processes can do
// that at the same time.
func MigrateStore(
	ctx context.Context, settings *config.Settings, log *slog.Logger, models ...readmodel.ReadModel,
) error {
	return postgres.Migrate(ctx, storeConfig(settings, log), models...)
}

// OpenMigratedStore calls MigrateStore, and then OpenStore.
func OpenMigratedStore(
	ctx context.Context, settings *config.Settings, log *slog.Logger, models ...readmodel.ReadModel,
) (*Store, error) {
	if err := MigrateStore(ctx, settings, log, models...); err != nil {
		return nil, err
	}

	return OpenStore(ctx, settings, log)
}

// storeConfig returns the configuration of the database that contains the read models.
func storeConfig(settings *config.Settings, log *slog.Logger) postgres.Config {
	return postgres.Config{
		URL:         settings.Postgres.URL,
		PoolConfig:  settings.Postgres.CustomPool,
		Connections: settings.Postgres.Connections,
		Prefix:      settings.General.Prefix,
		Logger:      log,
	}
}

// Verifier compares projections with the log, or with their next versions.
type Verifier struct {
	Store  *Store
	Prefix string
	// Kafka contains the options for creating Kafka clients.
	Kafka []kgo.Opt
	Logs  []*aggregates.Type
	// Cipher is nil in a program without personal data.
	Cipher personal.Cipher
}

// Verify fills a temporary version of a projection from the log, and compares it with the active version. It calls
// progress with the number of records that it has read, and their total.
func (v Verifier) Verify(
	ctx context.Context, projection readmodel.Projection, progress func(done, total int64),
) (Comparison, error) {
	return v.Store.Verify(ctx, projection, v.runnerConfig(), progress)
}

// Diff compares the active version of a projection with the version that `migrate` has built.
func (v Verifier) Diff(ctx context.Context, projection readmodel.Projection, options DiffOptions) (*Diff, error) {
	return v.Store.Diff(ctx, projection, v.runnerConfig(), options)
}

func (v Verifier) runnerConfig() runner.Config {
	return runner.Config{
		Prefix:     v.Prefix,
		Client:     v.Kafka,
		Aggregates: aggregates.ByName(v.Logs),
		Cipher:     v.Cipher,
		Logger:     slog.New(slog.DiscardHandler),
	}
}
