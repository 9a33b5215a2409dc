// Package enginetest gives cqrsflow's own tests access to the engines of the consumers, which are otherwise hidden. It
// is not part of the supported API, and may change in any release. Applications use package cqrsflowtest instead.
//
// [OpenStore] returns a migrated database, and [NewRunner] fills it from Kafka. A [Side] has the shop's read models,
// which the real sinks fill with events from the real deciders, without a broker in between.
package enginetest

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

type (
	// Store is the database of the read models.
	Store = postgres.Store
	// Session applies the batches of one partition to a read model.
	Session = runner.Session
	// RunnerConfig contains the settings that all projections share.
	RunnerConfig = runner.Config
)

// OpenStore creates the first version of the read models in the database at the URL, and returns a Store that is
// closed with the test.
func OpenStore(t testing.TB, url string, models ...readmodel.ReadModel) *Store {
	t.Helper()
	cfg := postgres.Config{URL: url, Logger: slog.New(slog.DiscardHandler)}
	require.NoError(t, postgres.Migrate(t.Context(), cfg, models...))

	store, err := postgres.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(store.Close)
	return store
}

// OpenSession prepares the first version of a read model, and opens a session for one partition.
func OpenSession(t testing.TB, versions rebuild.Store, partition readmodel.Partition) Session {
	t.Helper()
	sink, err := versions.Prepare(t.Context(), 1)
	require.NoError(t, err)

	session, err := sink.Open(t.Context(), partition)
	require.NoError(t, err)
	return session
}

// HistoryProjection returns the built-in projection that stores all events and outcomes.
func HistoryProjection() readmodel.Projection { return history.Projection() }

// OrderedHistory returns an ordered projection that needs little time for each event. It has the history's tables.
func OrderedHistory() readmodel.Projection {
	return readmodel.Projection{Model: orderedHistory{}, Raw: true}
}

type orderedHistory struct{ history.Model }

func (orderedHistory) Parallel() bool { return false }

// ListProjection returns the built-in projection that stores the rows of a list.
func ListProjection(list *listing.List) readmodel.Projection { return lists.Projection(list) }

// Models returns the read models of projections, for postgres.Migrate.
func Models(projections ...readmodel.Projection) []readmodel.ReadModel {
	var out []readmodel.ReadModel
	for _, p := range projections {
		out = append(out, p.Model)
	}

	return out
}

// NewRunner returns a runner for a version of a projection. The version's tables must exist: OpenStore creates them for
// the first version, and Versions.Prepare for later versions.
func NewRunner(store *Store, p readmodel.Projection, version int, base RunnerConfig) (*runner.Runner, error) {
	sink, err := store.Sink(p.Model, version)
	if err != nil {
		return nil, err
	}

	cfg, err := runner.ConfigOf(p, base)
	if err != nil {
		return nil, err
	}

	cfg.Version = version
	cfg.Sink = sink
	return runner.New(cfg)
}
