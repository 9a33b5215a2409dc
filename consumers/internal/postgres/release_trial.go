package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// IncomparableError means that no replay can show what a stored version should contain.
type IncomparableError struct{ Reason string }

func (e *IncomparableError) Error() string { return e.Reason }

// eventPlace is the place of an event in the log.
type eventPlace struct {
	log       string
	partition int32
	offset    int64
}

// missingEvents contains the dead letters and the dropped events of a version, with their streams.
type missingEvents map[eventPlace]event.StreamKey

// Has reports whether the version lacks an event.
func (m missingEvents) Has(e *event.Envelope) bool {
	_, isMissing := m[eventPlace{e.Address().Log(), e.Partition, e.Offset}]
	return isMissing
}

// Applied returns the checkpoints of a version, and a function that reports whether it lacks an event before them.
func (s *Store) Applied(
	ctx context.Context, model string, version int,
) ([]rebuild.Checkpoint, func(*event.Envelope) bool, error) {
	checkpoints, checkpointsErr := s.checkpointsOf(ctx, s.pool, model, version)
	missing, err := s.readMissingEvents(ctx, s.pool, model, version)
	return checkpoints, missing.Has, s.wrapError("read the progress of "+model, errors.Join(checkpointsErr, err))
}

func (s catalog) readMissingEvents(ctx context.Context, q querier, model string, version int) (missingEvents, error) {
	const selection = `SELECT aggregate, partition, "offset", stream FROM {meta}.%s
		WHERE consumer = $1 AND version = $2 AND source = 'events'`
	sql := fmt.Sprintf(selection, "dead_letters") + " UNION ALL " + fmt.Sprintf(selection, "dropped")
	rows, _ := q.Query(ctx, s.SQL(sql), model, version)
	missing := missingEvents{}
	var place eventPlace
	var stream event.StreamKey
	_, err := pgx.ForEachRow(rows, []any{&place.log, &place.partition, &place.offset, &stream}, func() error {
		missing[place] = stream
		return nil
	})
	return missing, err
}

// trial is a replay that gets the same events as a stored version has got.
type trial struct {
	*replay
	model *trialModel
}

func (v *Versions) beginTrial(
	ctx context.Context, model *trialModel, projection readmodel.Projection, base runner.Config,
) (*trial, error) {
	model.ReadModel, model.meta = projection.Model, v.store.Meta()
	filter := projection.Filter
	projection.Model = model
	projection.Filter = func(e *event.Envelope) bool { return !model.missing.Has(e) && (filter == nil || filter(e)) }
	begun, err := v.beginReplay(ctx, projection, base)
	return &trial{begun, model}, err
}

// fill fills the trial up to a position of the stored version.
func (t *trial) fill(ctx context.Context, stored storedPosition, progress func(done, total int64)) error {
	reached := byPartition(t.ends)
	passed := maps.Clone(stored.missing)
	maps.DeleteFunc(passed, func(place eventPlace, _ event.StreamKey) bool {
		return place.offset >= reached[partitionKey{place.log, readmodel.Events, place.partition}].Next
	})
	if !maps.Equal(passed, t.model.missing) {
		return fmt.Errorf("%w: dead letters of %s were retried during the comparison",
			event.ErrUnavailable, t.model.Name())
	}

	t.model.missing = stored.missing
	t.model.gaps = map[event.StreamKey]bool{}
	for _, stream := range stored.missing {
		t.model.gaps[stream] = true
	}

	ctx, t.model.stop = context.WithCancelCause(ctx)
	defer t.model.stop(nil)
	err := t.fillTo(ctx, stored.Ends, progress)
	if incomparable, ok := errors.AsType[*IncomparableError](context.Cause(ctx)); ok {
		return incomparable
	}

	return err
}

// trialModel applies the batches of a trial. Its fields must not change during a fill.
type trialModel struct {
	readmodel.ReadModel
	// meta is the schema of the engine's tables.
	meta    string
	missing missingEvents
	gaps    map[event.StreamKey]bool
	// inventsErased gives the erased fields of events invented values.
	inventsErased bool
	// erasures, if set, tests the handler for erasures.
	erasures *erasureTest
	// stop ends the fill.
	stop context.CancelCauseFunc
}

// Parallel implements readmodel.Parallel.
func (m *trialModel) Parallel() bool { return readmodel.IsParallel(m.ReadModel) }

// Apply implements readmodel.ReadModel.
func (m *trialModel) Apply(ctx context.Context, tx pgx.Tx, original *readmodel.Batch) error {
	batch := *original
	batch.Gaps = m.gaps
	if m.inventsErased {
		batch.Events = withStandIns(batch.Events, func(e *event.Recorded) bool { return e.Erased })
	}

	if m.erasures != nil {
		if err := m.erasures.try(ctx, tx, m.ReadModel, batch); err != nil {
			return err
		}
	}

	if err := m.ReadModel.Apply(ctx, tx, &batch); err != nil {
		return err
	}

	return m.checkOwnTables(ctx, tx)
}

// checkOwnTables ends the trial before it commits a change outside its temporary version.
func (m *trialModel) checkOwnTables(ctx context.Context, tx pgx.Tx) error {
	const sql = `SELECT coalesce(min(c.oid::regclass::text), '') FROM pg_locks l
		JOIN pg_class c ON c.oid = l.relation JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE l.pid = pg_backend_pid() AND l.mode IN ('RowExclusiveLock', 'AccessExclusiveLock')
			AND c.relkind IN ('r', 'p', 'f') AND c.relpersistence <> 't'
			AND n.nspname NOT IN (current_schema(), $1, 'pg_catalog')`
	var outside string
	if err := tx.QueryRow(ctx, sql, m.meta).Scan(&outside); err != nil || outside == "" {
		return err
	}

	err := &IncomparableError{"it writes to " + outside + ", which a replay must not change"}
	m.stop(err)
	return err
}
