// Package subscribers is the engine that calls subscribers. Applications use package subscribe.
package subscribers

import (
	"context"
	"embed"
	"fmt"
	"io/fs"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/subscribe"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
)

//go:embed migrations
var migrations embed.FS

// Model returns a read model without tables. The subscriber's progress is stored under its name.
func Model(s subscribe.Spec) pgmodel.ReadModel { return progress{s.Name} }

// progress is the read model of a subscriber. It stores no rows, so only its checkpoints and dead letters exist.
type progress struct{ name string }

var _ pgmodel.Durable = progress{}

func (m progress) Name() string { return m.name }

func (progress) SchemaVersion() int { return 1 }

func (progress) Migrations() fs.FS {
	sub, err := fs.Sub(migrations, "migrations")
	if err != nil {
		panic(err) // the name is a constant of this package
	}

	return sub
}

func (progress) Views() map[string]string { return nil }

func (progress) Apply(context.Context, pgx.Tx, *runner.Batch) error { return nil }

// Durable implements pgmodel.Durable. Checkpoints must be on disk, because otherwise the handlers would be called again
// after a crash of PostgreSQL.
func (progress) Durable() {}

// Versions is the rebuild.Store with which a rebuild.Driver runs a subscriber.
type Versions struct {
	*storedVersions
	spec           subscribe.Spec
	handlerContext func(context.Context) context.Context
}

// storedVersions gives the embedded field another name. A field that is named Versions would hide the method
// pgstore.Versions.Versions.
type storedVersions = pgstore.Versions

// NewVersions returns the Versions of a subscriber, whose Model must also be passed to pgstore.Migrate. handlerContext
// derives the context for each call of a handler.
func NewVersions(v *pgstore.Versions, s subscribe.Spec, handlerContext func(context.Context) context.Context) Versions {
	return Versions{storedVersions: v, spec: s, handlerContext: handlerContext}
}

var _ rebuild.Store = Versions{}

// Prepare implements rebuild.Store.
func (v Versions) Prepare(ctx context.Context, version int) (runner.Sink, error) {
	stored, err := v.storedVersions.Prepare(ctx, version)
	return sink{Sink: stored, spec: v.spec, handlerContext: v.handlerContext}, err
}

// Begin implements rebuild.Store. It always fails, because a rebuild would call the handlers again for all past events.
func (v Versions) Begin(context.Context) (rebuild.Version, bool, error) {
	return rebuild.Version{}, false, fmt.Errorf("%w: %s is a subscriber, not a read model: it has nothing to rebuild",
		event.ErrInvalid, v.spec.Name)
}

// Parallel implements pgmodel.Parallel. Partitions are independent, because the model has no rows.
func (progress) Parallel() {}
