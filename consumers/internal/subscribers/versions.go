package subscribers

import (
	"context"
	"embed"
	"fmt"
	"io/fs"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// BatchRecords is how many events a batch contains at most.
const BatchRecords = 100

//go:embed migrations
var migrations embed.FS

// Model returns a read model without tables. The subscriber's progress is stored under its name.
func Model(s subscriber.Spec) readmodel.ReadModel { return progress{s.Name} }

// progress is the read model of a subscriber. It stores no rows, so only its checkpoints exist.
type progress struct{ name string }

var _ readmodel.Durable = progress{}

func (m progress) Name() string { return m.name }

func (progress) SchemaVersion() int { return 1 }

func (progress) Migrations() fs.FS { return readmodel.MigrationsIn(migrations, "migrations") }

func (progress) Views() map[string]string { return nil }

func (progress) Apply(context.Context, pgx.Tx, *readmodel.Batch) error { return nil }

// Durable implements readmodel.Durable. Checkpoints must be on disk, because otherwise the handlers would be called
// again after a crash of PostgreSQL.
func (progress) Durable() bool { return true }

// Versions is the rebuild.Store with which a rebuild.Driver runs a subscriber.
type Versions struct {
	*storedVersions
	subscriber *Subscriber
}

// storedVersions gives the embedded field another name. A field that is named Versions would hide the method
// postgres.Versions.Versions.
type storedVersions = postgres.Versions

// NewVersions returns the Versions of a subscriber, whose Model must also be passed to postgres.Migrate.
func NewVersions(v *postgres.Versions, s Subscriber) Versions {
	return Versions{storedVersions: v, subscriber: &s}
}

var _ rebuild.Store = Versions{}

// Prepare implements rebuild.Store.
func (v Versions) Prepare(ctx context.Context, version int) (runner.Sink, error) {
	stored, err := v.storedVersions.Prepare(ctx, version)
	return sink{stored: stored, subscriber: v.subscriber}, err
}

// sink adds the calls of the handlers to the sink that stores the progress.
type sink struct {
	stored     runner.Sink
	subscriber *Subscriber
}

// Open implements runner.Sink.
func (s sink) Open(ctx context.Context, p readmodel.Partition) (runner.Session, error) {
	stored, err := s.stored.Open(ctx, p)
	if err != nil {
		return nil, err
	}

	return &session{Session: stored, subscriber: s.subscriber, partition: p}, nil
}

// Begin implements rebuild.Store. It always fails, because a rebuild would call the handlers again for all past events.
func (v Versions) Begin(context.Context) (rebuild.Version, bool, error) {
	return rebuild.Version{}, false, fmt.Errorf("%w: %s is a subscriber, not a read model: it has nothing to rebuild",
		event.ErrInvalid, v.subscriber.Name)
}

// Parallel implements readmodel.Parallel. Partitions are independent, because the model has no rows.
func (progress) Parallel() bool { return true }
