package pgstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
)

// Sink keeps one version of a read model up to date. It is safe for concurrent use.
type Sink struct {
	store   *Store
	model   pgmodel.ReadModel
	version int
	// schema contains the version's tables.
	schema    string
	exclusion exclusion
}

var _ runner.JointSink = (*Sink)(nil)

// Sink returns the sink for a version of a read model. Errors wrap event.ErrConfig.
func (s *Store) Sink(m pgmodel.ReadModel, version int) (*Sink, error) {
	if err := pgmodel.CheckModel(m); err != nil {
		return nil, err
	}

	return &Sink{store: s, model: m, version: version, schema: s.Version(m.Name(), version)}, nil
}

// Open takes over a partition by reading its checkpoint. If the version was retired or dropped, the error wraps
// event.ErrUnavailable, because the driver will soon stop its runner.
func (s *Sink) Open(ctx context.Context, p runner.Partition) (runner.Session, error) {
	session := &session{sink: s, partition: p}
	var state string
	var topic *[16]byte
	var next, command *int64
	err := s.store.pool.QueryRow(ctx, `SELECT v.state, c.topic_id, c.next_offset, c.command_offset
		FROM {meta}.versions v LEFT JOIN {meta}.checkpoints c ON c.projection = v.projection AND c.version = v.version
			AND c.aggregate = $3 AND c.source = $4 AND c.partition = $5
		WHERE v.projection = $1 AND v.version = $2`, session.key()...).Scan(&state, &topic, &next, &command)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, fmt.Errorf("%w: there is no version %d of %s", event.ErrUnavailable, s.version, s.model.Name())
	case err != nil:
		return nil, s.wrapError(ctx, "read the checkpoint", err)
	case state == string(rebuild.Retired):
		return nil, fmt.Errorf("%w: version %d of %s is retired", event.ErrUnavailable, s.version, s.model.Name())
	}

	session.found = topic != nil
	if session.found {
		session.checkpoint = runner.Checkpoint{TopicID: *topic, Next: *next, CommandOffset: *command}
	}

	return session, nil
}

// wrapError wraps an error in one of the categories that the runner handles.
func (s *Sink) wrapError(ctx context.Context, operation string, err error) error {
	if cause := ctx.Err(); cause != nil {
		return cause
	}

	if c := classify(err); c == classUnavailable || c == classConflict {
		return fmt.Errorf("%w: PostgreSQL: %s: %w", event.ErrUnavailable, operation, err)
	}

	return fmt.Errorf("PostgreSQL: %s of %s: %w", operation, s.model.Name(), err)
}

// session is the session for an owned partition.
type session struct {
	sink       *Sink
	partition  runner.Partition
	checkpoint runner.Checkpoint
	found      bool
}

// key returns the primary key of the partition's checkpoint.
func (s *session) key() []any {
	return []any{s.sink.model.Name(), s.sink.version, s.partition.Aggregate, string(s.partition.Source),
		s.partition.Number}
}

// Checkpoint implements runner.Session.
func (s *session) Checkpoint() (runner.Checkpoint, bool) { return s.checkpoint, s.found }

// Close implements runner.Session. It does nothing, because a session holds no connection.
func (s *session) Close() error { return nil }

// DeadLetters returns the partition's dead letters, including the dropped ones.
func (s *session) DeadLetters(ctx context.Context) ([]runner.DeadLetter, error) {
	rows, _ := s.sink.store.pool.Query(ctx, `
		SELECT stream, "offset", reason, attempts, parked_at, retry, false FROM {meta}.parked
		WHERE projection = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5
		UNION ALL
		SELECT stream, "offset", reason, attempts, dropped_at, false, true FROM {meta}.dropped
		WHERE projection = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5
		ORDER BY 2`, s.key()...)
	out, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (runner.DeadLetter, error) {
		var p runner.DeadLetter
		err := row.Scan(&p.Stream, &p.Offset, &p.Reason, &p.Attempts, &p.DeadLetteredAt, &p.Retry, &p.Dropped)
		return p, err
	})
	if err != nil {
		return nil, s.sink.wrapError(ctx, "read the dead letters", err)
	}

	return out, nil
}

// Apply implements runner.Session.
func (s *session) Apply(ctx context.Context, b *runner.Batch) error {
	return s.sink.ApplyAll(ctx, []runner.Step{{Session: s, Batch: b}})
}

// ApplyAll implements runner.JointSink. It commits the changes, the dead letters and the checkpoints in one
// transaction, which other sinks may share.
func (s *Sink) ApplyAll(ctx context.Context, steps []runner.Step) error {
	all := runner.Merge(steps)
	own := s.newShare(ctx, steps, all)
	committed := own != nil && s.store.groupCommit.commit(own)
	if !committed {
		if err := s.applyAlone(ctx, steps, all); err != nil {
			s.exclusion.extend()
			return err
		}

		s.store.notify.signal()
	}

	for _, st := range steps {
		owner := st.Session.(*session)
		owner.checkpoint = st.Batch.To
		owner.found = true
	}

	return nil
}

// maxConflictRetries is how often a batch that collided with other transactions is retried before Apply returns an
// error.
const maxConflictRetries = 10

// applyAlone applies the steps in a separate transaction. It updates the checkpoints first. The locks on their rows
// make another owner's batch wait, and then fail as a whole.
func (s *Sink) applyAlone(ctx context.Context, steps []runner.Step, all *runner.Batch) error {
	for attempt := 0; ; attempt++ {
		err := pgx.BeginFunc(ctx, s.store.pool, func(tx pgx.Tx) error {
			if err := s.advance(ctx, tx, steps); err != nil {
				return err
			}

			return s.applyToModel(ctx, tx, all)
		})
		class := classify(err)
		switch {
		case err == nil, ctx.Err() == nil && isHandledByRunner(err):
			return err
		case class == classConflict && attempt < maxConflictRetries:
			maxPause := time.Duration(attempt+1) * 5 * time.Millisecond
			if err := backoff.Sleep(ctx, rand.N(maxPause)); err != nil {
				return err
			}
		case class == classData:
			return s.findFailingEvent(ctx, all, err)
		default:
			return s.wrapError(ctx, "apply a batch", err)
		}
	}
}

// isHandledByRunner reports whether the runner has specific handling for an error, which must then be returned
// unchanged.
func isHandledByRunner(err error) bool {
	return errors.As(err, new(*runner.RejectionError)) || errors.Is(err, event.ErrFenced) ||
		errors.Is(err, event.ErrCorrupt) ||
		errors.Is(err, runner.ErrHeld)
}

// applyToModel makes the read model apply the batch, unless it only moves checkpoints.
func (s *Sink) applyToModel(ctx context.Context, tx pgx.Tx, b *runner.Batch) (err error) {
	if len(b.Events)+len(b.Outcomes) == 0 {
		return nil
	}
	defer func() {
		if v := recover(); v != nil {
			s.store.log.Error("the read model panicked", "projection", s.model.Name(), "panic", v,
				"stack", string(debug.Stack()))
			err = &panicError{v}
		}
	}()
	return s.model.Apply(ctx, tx, b)
}

// setTransactionOptions is the first statement of a transaction. It disables sequential scans. A connection caches the
// plans of prepared statements, and a plan made while a table was nearly empty would compare each of a batch's keys
// with every row, for a minute or more while the table fills.
const setTransactionOptions = `SELECT set_config('enable_seqscan', 'off', true),
	set_config('synchronous_commit', $1::text, true)`

// setSearchPath sets the search path to the version's schema, for the read model. It comes after the sink's own
// statements, so that they always have the same search path. Otherwise, PostgreSQL would plan them again.
const setSearchPath = `SELECT set_config('search_path', quote_ident($1), true)`

// needsDurableCommit reports whether the commit of the steps must wait until they are on disk.
func (s *Sink) needsDurableCommit(steps []runner.Step) bool {
	_, isDurable := s.model.(pgmodel.Durable)
	return slices.ContainsFunc(steps, func(st runner.Step) bool {
		// A checkpoint that does not move would not show that a crash has undone its batch.
		if st.Batch.From == st.Batch.To && !st.Batch.CompareOnly {
			return true
		}

		return isDurable && (len(st.Batch.Events) > 0 || !st.Session.(*session).found)
	})
}

// synchronousCommit returns the value of synchronous_commit for a transaction.
func (s *Store) synchronousCommit(durable bool) string {
	commit := cmp.Or(s.cfg.ConnConfig.RuntimeParams["synchronous_commit"], "off")
	if commit == "off" && durable {
		return "on"
	}

	return commit
}

// The SQLSTATEs of the function advance.
const (
	codeHeld   = "CQ001"
	codeFenced = "CQ002"
)

// queueAdvance queues the statement that compares and sets the checkpoints of the steps: see the function advance in
// the migrations.
func (s *Sink) queueAdvance(q *pgx.Batch, steps []runner.Step) {
	n := len(steps)
	aggregates := make([]string, n)
	sources := make([]string, n)
	numbers := make([]int32, n)
	topics := make([]pgtype.UUID, n)
	offsets := make([]int64, 0, 4*n)
	for i, st := range steps {
		owner := st.Session.(*session)
		from := st.Batch.From
		to := st.Batch.To
		if !owner.found {
			from.Next = -1
		}

		aggregates[i] = owner.partition.Aggregate
		sources[i] = string(owner.partition.Source)
		numbers[i] = owner.partition.Number
		topics[i] = pgtype.UUID{Bytes: to.TopicID, Valid: true}
		offsets = append(offsets, from.Next, from.CommandOffset, to.Next, to.CommandOffset)
	}

	q.Queue(s.store.SQL(`SELECT {meta}.advance($1, $2, $3, $4, $5, $6, $7, $8)`), s.store.Of(s.model.Name()),
		s.model.Name(), s.version,
		aggregates, sources, numbers, topics, offsets)
}

// advance updates the checkpoints and the dead letters, if they still are as the steps expect, and sets the search
// path.
func (s *Sink) advance(ctx context.Context, tx pgx.Tx, steps []runner.Step) error {
	var q pgx.Batch
	q.Queue(setTransactionOptions, s.store.synchronousCommit(s.needsDurableCommit(steps)))
	s.queueAdvance(&q, steps)
	for _, st := range steps {
		owner := st.Session.(*session)
		b := st.Batch
		if len(b.RemoveDeadLetters) > 0 {
			s.queueRemoveDeadLetters(&q, owner.key(), b)
		}

		if len(b.AddDeadLetters) > 0 {
			s.store.queueDeadLetters(&q, owner.key(), b.AddDeadLetters)
		}
	}

	q.Queue(setSearchPath, s.schema)
	err := tx.SendBatch(ctx, &q).Close()
	switch pgerror.Code(err) {
	case codeHeld:
		return runner.ErrHeld
	case codeFenced:
		return fmt.Errorf("%w: %w", event.ErrFenced, err)
	default:
		return err
	}
}

// queueRemoveDeadLetters queues the statement that deletes the dead letters which a batch has resolved. The statement
// fails with event.ErrFenced if one of them no longer exists. key is the primary key of the partition's checkpoint.
func (s *Sink) queueRemoveDeadLetters(q *pgx.Batch, key []any, b *runner.Batch) {
	statement := s.store.SQL(`WITH p AS (DELETE FROM {meta}.parked
			WHERE projection = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5
				AND "offset" = ANY($6)
			RETURNING 1),
		d AS (DELETE FROM {meta}.dropped
			WHERE projection = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5
				AND "offset" = ANY($6)
			RETURNING 1)
		SELECT 1 FROM p UNION ALL SELECT 1 FROM d`)
	q.Queue(statement, append(key, b.RemoveDeadLetters)...).Exec(func(tag pgconn.CommandTag) error {
		if tag.RowsAffected() != int64(len(b.RemoveDeadLetters)) {
			return fmt.Errorf("%w: of %d dead letters of %s in %s, %d are left",
				event.ErrFenced, len(b.RemoveDeadLetters), b.Partition, s.model.Name(), tag.RowsAffected())
		}

		return nil
	})
}

// queueDeadLetters queues the statement that inserts or updates the dead letters of a partition.
func (s catalog) queueDeadLetters(q *pgx.Batch, key []any, letters []runner.DeadLetter) {
	n := len(letters)
	offsets := make([]int64, n)
	streams := make([]string, n)
	reasons := make([]string, n)
	attempts := make([]int32, n)
	retries := make([]bool, n)
	times := make([]time.Time, n)
	for i, p := range letters {
		offsets[i] = p.Offset
		streams[i] = postgres.Text(string(p.Stream))
		reasons[i] = postgres.Text(p.Reason)
		attempts[i] = int32(p.Attempts)
		retries[i] = p.Retry
		times[i] = p.DeadLetteredAt
	}

	q.Queue(s.SQL(`INSERT INTO {meta}.parked
			(projection, version, aggregate, source, partition, "offset", stream, reason, attempts, retry, parked_at)
		SELECT $1, $2, $3, $4, $5, u.*
		FROM unnest($6::bigint[], $7::text[], $8::text[], $9::int[], $10::bool[], $11::timestamptz[]) AS u
		ON CONFLICT (projection, version, aggregate, source, partition, "offset") DO UPDATE SET
			reason = excluded.reason, attempts = excluded.attempts,
			retry = excluded.retry, parked_at = excluded.parked_at`),
		append(key, offsets, streams, reasons, attempts, retries, times)...)
}
