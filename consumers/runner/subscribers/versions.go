// Package subscribers is the engine that calls subscribers; programs use package subscribe.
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

// Model returns the read model, without tables, under whose name the subscriber's progress is stored.
func Model(s subscribe.Spec) pgmodel.ReadModel { return progress{s.Name} }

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

// Durable implements pgmodel.Durable: after a crash of the server, the functions would be called again.
func (progress) Durable() {}

// Versions makes a driver of package rebuild run a subscriber.
type Versions struct {
	*recorded
	spec   subscribe.Spec
	within func(context.Context) context.Context
}

// recorded are the versions as PostgreSQL has them.
type recorded = pgstore.Versions

// NewVersions returns the Versions of a subscriber, whose Model must also be passed to pgstore.Migrate. within returns
// the context of a call.
func NewVersions(v *pgstore.Versions, s subscribe.Spec, within func(context.Context) context.Context) Versions {
	return Versions{v, s, within}
}

var _ rebuild.Store = Versions{}

// Prepare implements rebuild.Store.
func (v Versions) Prepare(ctx context.Context, version int) (runner.Sink, error) {
	stored, err := v.recorded.Prepare(ctx, version)
	return sink{stored, v.spec, v.within}, err
}

// Begin implements rebuild.Store. It refuses, because a rebuild would call the functions again for everything that has
// ever happened.
func (v Versions) Begin(context.Context) (rebuild.Version, bool, error) {
	return rebuild.Version{}, false, fmt.Errorf("%w: %s is a subscriber, not a read model: it has nothing to rebuild",
		event.ErrInvalid, v.spec.Name)
}

// Parallel implements pgmodel.Parallel: it has no rows.
func (progress) Parallel() {}
