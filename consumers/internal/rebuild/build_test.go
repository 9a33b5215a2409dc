//go:build integration || full

package rebuild_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// releases returns the list of orders in two releases, and in a faulty form of the second.
func releases(t *testing.T) (first, second, faulty readmodel.Projection) {
	t.Helper()
	first = projections(t)[0]
	later := laterModel{first.Model.(lists.Model)}
	second = first
	second.Model = later
	faulty = first
	faulty.Model = faultyModel{later}
	return first, second, faulty
}

// migrate does what `cqrsflow migrate` does for a release with the given projections.
func (f *fixture) migrate(release ...readmodel.Projection) error {
	return f.migrateWithPause("", release...)
}

// migrateWithPause is like migrate, while the read model with a name is paused.
func (f *fixture) migrateWithPause(paused string, release ...readmodel.Projection) error {
	isPaused := func(name string) (bool, error) { return name == paused, nil }
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	require.NoError(f.t, postgres.Migrate(ctx, postgres.Config{URL: f.url}, enginetest.Models(release...)...))

	p := f.newProcess(f.connect(), release...)
	err := rebuild.Build(ctx, slices.Collect(maps.Values(p.drivers)), isPaused)
	require.NoError(f.t, ctx.Err(), "Build has not ended:\n%s", p.log.String())
	return err
}

// orderVersions returns the states of the versions of the list of orders, such as "1 active, 2 building".
func (f *fixture) orderVersions() string {
	versions, err := f.versions("orders").Versions(f.t.Context())
	require.NoError(f.t, err)

	var states []string
	for _, version := range versions {
		states = append(states, fmt.Sprint(version.Number, " ", version.State))
	}

	return strings.Join(states, ", ")
}

func (f *fixture) countRows(table string) int64 {
	return f.queryInts("SELECT count(*) FROM "+table, 1)[0]
}

// awaitReplaced waits until a process has noticed that its release is no longer wanted. The process has then decided
// not to request another version.
func (p *process) awaitReplaced(t *testing.T) {
	t.Helper()
	poll.Until(t, "the process has given up", func() bool {
		_, reason := p.drivers["orders"].Ready()
		return strings.Contains(reason, "cqrsflow migrate")
	})
}

func TestUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first, second, _ := releases(t)
	f.sell(30)
	old := f.startProcessWith(first)
	old.awaitReady(t)

	require.NoError(t, f.migrate(second))
	assert.Equal(t, "1 active, 2 building", f.orderVersions())
	assert.EqualValues(t, 30, f.countRows("cqrsflow_orders_v2.states"))
	assert.Equal(t, f.countRows("pg_indexes WHERE schemaname = 'cqrsflow_orders_v1'"),
		f.countRows("pg_indexes WHERE schemaname = 'cqrsflow_orders_v2'"))

	upgraded := f.startProcessWith(second)
	upgraded.awaitReady(t)
	old.stop()
	f.sell(5)
	poll.Until(t, "the new release has the orders", func() bool { return f.countRows("cqrsflow_views.orders") == 35 })

	// The processes of the second release keep running throughout the rollback, and one of them restarts.
	require.NoError(t, f.migrate(first))
	require.NoError(t, postgres.Migrate(t.Context(), postgres.Config{URL: f.url}, second.Model))
	assert.Equal(t, "1 building, 2 active", f.orderVersions())
	assert.EqualValues(t, 35, f.countRows("cqrsflow_orders_v1.states"))

	f.startProcessWith(first).awaitReady(t)
	upgraded.awaitReplaced(t)
	require.NoError(t, postgres.Migrate(t.Context(), postgres.Config{URL: f.url}, second.Model))
	assert.Equal(t, "1 active, 2 retired", f.orderVersions())

	require.NoError(t, f.migrate(second))
	upgraded.awaitReady(t)
	assert.Equal(t, "1 retired, 2 active", f.orderVersions())
}

// Operators often rebuild right after a rollback, while a process of the faulty release is still running.
func TestRebuildDoesNotUndoARollback(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first, second, _ := releases(t)
	f.sell(5)
	old := f.startProcessWith(first)
	old.awaitReady(t)
	require.NoError(t, f.migrate(second))
	upgraded := f.startProcessWith(second)
	upgraded.awaitReady(t)
	require.NoError(t, f.migrate(first))
	upgraded.awaitReplaced(t)

	awaitRebuild := f.rebuild("orders")
	require.NoError(t, postgres.Migrate(t.Context(), postgres.Config{URL: f.url}, second.Model))
	require.Contains(t, f.orderVersions(), "2 retired")

	awaitRebuild()
	assert.Equal(t, "1 retired, 2 retired, 3 active", f.orderVersions())
}

func TestUpgradeDropsTheVersionsOfEarlierReleases(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first, second, _ := releases(t)
	f.sell(5)
	f.startProcessWith(first).awaitReady(t)
	f.rebuild("orders")()
	require.Equal(t, "1 retired, 2 active", f.orderVersions())

	require.NoError(t, f.migrate(second))
	assert.Equal(t, "2 active, 3 building", f.orderVersions())
}

func TestRollbackEndsAnUnfinishedUpgrade(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first, _, faulty := releases(t)
	f.sell(5)
	f.startProcessWith(first).awaitReady(t)
	stuck := f.startProcessWith(faulty)
	poll.Until(t, "the new version waits", func() bool {
		_, reason := stuck.drivers["orders"].Ready()
		return strings.Contains(reason, "waits for an operator")
	})

	require.NoError(t, f.migrate(first))
	stuck.awaitReplaced(t)
	assert.Equal(t, "1 active, 2 retired", f.orderVersions())

	_, err := f.versions("orders").Rollback(t.Context())
	assert.ErrorIs(t, err, event.ErrNotFound, "readers have never seen the abandoned version")
}

func TestAVersionThatNobodyUpdatesIsAbandoned(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first, second, faulty := releases(t)
	f.sell(5)
	old := f.startProcessWith(first)
	old.awaitReady(t)
	isAbandoned := old.drivers["orders"].HasAbandonedVersion
	require.False(t, isAbandoned())

	require.NoError(t, postgres.Migrate(t.Context(), postgres.Config{URL: f.url}, second.Model))
	poll.Until(t, "the version is abandoned before it has a consumer group", isAbandoned)

	stuck := f.startProcessWith(faulty) // Its dead letter prevents the switch.
	poll.Until(t, "a process updates the version", func() bool { return !isAbandoned() })

	stuck.stop()
	poll.Until(t, "the version is abandoned again", isAbandoned)

	_, err := f.versions("orders").Cancel(t.Context())
	require.NoError(t, err)
	poll.Until(t, "the version is gone", func() bool { return !isAbandoned() })
}

func TestBuildFailsAtNewDeadLettersUntilTheReleaseIsCorrected(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first, second, faulty := releases(t)
	f.sell(5)
	f.startProcessWith(first).awaitReady(t)

	for range 2 {
		err := f.migrate(faulty)
		require.ErrorContains(t, err, "a fault of this release")
		require.ErrorContains(t, err, "cqrsflow jobs list --consumer orders")
		require.NotErrorIs(t, err, rebuild.ErrActiveIsBehind)
	}

	require.NoError(t, f.migrate(second))
	assert.Equal(t, "1 active, 2 building", f.orderVersions())
	assert.EqualValues(t, 5, f.countRows("cqrsflow_orders_v2.states"))
}

// faultyFirstModel is the first release, with the same fault as faultyModel.
type faultyFirstModel struct{ faultyModel }

func (m faultyFirstModel) SchemaVersion() int { return m.laterModel.Model.SchemaVersion() }

func TestBuildWaitsUntilTheActiveVersionHasTheSameDeadLetter(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first, _, faulty := releases(t)
	first.Model = faultyFirstModel{faulty.Model.(faultyModel)}
	f.sell(5)

	migration := f.newProcess(f.connect(), faulty)
	ended := make(chan error, 1)
	go func() {
		isPaused := func(string) (bool, error) { return false, nil }
		ended <- rebuild.Build(t.Context(), []*rebuild.Driver{migration.drivers["orders"]}, isPaused)
	}()
	poll.Until(t, "Build waits or has ended", func() bool {
		return len(ended) > 0 || strings.Contains(migration.log.String(), rebuild.ErrActiveIsBehind.Error())
	})

	f.startProcessWith(first)
	poll.Until(t, "Build has ended", func() bool { return len(ended) > 0 })
	require.NoError(t, <-ended)
	assert.Equal(t, "1 active, 2 building", f.orderVersions())
}

func TestBuildFailsAtADeadLetterThatTheActiveVersionDoesNotReach(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.activeVersionTimeout = time.Millisecond
	_, _, faulty := releases(t)
	f.sell(5)

	err := f.migrate(faulty)
	require.ErrorIs(t, err, rebuild.ErrActiveIsBehind)
	assert.ErrorContains(t, err, "a fault of this release")
}

// Otherwise readers would see a stream without its later events, which can include an erasure.
func TestRollbackFailsAtNewDeadLetters(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first, second, faulty := releases(t)
	upgraded := f.startProcessWith(second)
	upgraded.awaitReady(t)
	upgraded.stop()
	require.NoError(t, f.migrate(first))
	f.sell(5)
	f.startProcessWith(first).awaitReady(t)
	require.Equal(t, "1 active, 2 retired", f.orderVersions())

	assert.ErrorContains(t, f.migrate(faulty), "a fault of this release")
}

func TestBuildFailsAtAnEventThatItCannotRead(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	_, second, _ := releases(t)
	f.log.Append(t, "order", logtest.Raw("o-1", "order.v1.OrderGiftWrapped", nil))

	err := f.migrate(second)
	assert.ErrorContains(t, err, "order.v1.OrderGiftWrapped")
	assert.ErrorContains(t, err, "Deploy a release that can apply this event")
}

func TestBuildSkipsAPausedReadModel(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	_, second, _ := releases(t)
	f.sell(5)

	require.NoError(t, f.migrateWithPause("orders", second))
	assert.Zero(t, f.countRows("cqrsflow_meta.checkpoints"))
}

// seenEvents returns a projection with a row for each event of orders. Its table has the given further columns.
func seenEvents(schemaVersion int, columns string) readmodel.Projection {
	migration := "-- +goose Up\nCREATE TABLE seen (stream text" + columns + ");"
	return custom.ProjectionOf(projection.Spec{
		Name:          "seen",
		SchemaVersion: schemaVersion,
		Migrations:    fstest.MapFS{"1_seen.sql": {Data: []byte(migration)}},
		Aggregates:    []string{"order"},
		Apply: func(ctx context.Context, tx pgx.Tx, batch *projection.Batch) error {
			for _, e := range batch.Events {
				if _, err := tx.Exec(ctx, "INSERT INTO seen (stream) VALUES ($1)", string(e.Stream)); err != nil {
					return err
				}
			}

			return nil
		},
	})
}

// A process is not ready until its new read models are filled, so they would hold up the deployment, too.
func TestBuildFillsNewAndReturningReadModels(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(5)
	require.NoError(t, f.migrate(seenEvents(1, "")))
	assert.EqualValues(t, 10, f.countRows("cqrsflow_views.seen"))

	f.sell(1)
	require.NoError(t, f.migrate(seenEvents(1, "")))
	assert.EqualValues(t, 10, f.countRows("cqrsflow_views.seen"), "an unchanged read model is left to its processes")

	require.NoError(t, f.store.Withdraw(t.Context(), "seen"))
	require.NoError(t, f.migrate(seenEvents(1, "")))
	assert.EqualValues(t, 12, f.countRows("cqrsflow_views.seen"))
}

func TestBuildFailsAtAViewThatWouldBlockTheSwitch(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(5)
	require.NoError(t, f.migrate(seenEvents(1, ", note text")))
	_, err := f.store.Pool().Exec(t.Context(), "CREATE VIEW report AS SELECT note FROM cqrsflow_views.seen")
	require.NoError(t, err)

	err = f.migrate(seenEvents(2, ""))
	require.ErrorIs(t, err, event.ErrConfig)
	assert.ErrorContains(t, err, "view report")

	require.NoError(t, f.migrate(seenEvents(3, ", note text, author text")))
	const newColumn = "information_schema.columns WHERE table_schema = 'cqrsflow_views' AND column_name = 'author'"
	assert.Zero(t, f.countRows(newColumn), "the check has changed the view")
}
