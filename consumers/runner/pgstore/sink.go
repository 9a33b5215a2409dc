package pgstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/backoff"
)

// Sink keeps one version of a read model up to date. It is safe for concurrent use.
type Sink struct {
	store   *Store
	model   postgres.ReadModel
	version int
	// schema has the version's tables.
	schema string
	// turn is nil for a Parallel model.
	turn turn
}

var _ runner.Sink = (*Sink)(nil)

// Sink returns the sink for a version of a read model. Errors wrap event.ErrConfig.
func (s *Store) Sink(m postgres.ReadModel, version int) (*Sink, error) {
	if err := postgres.CheckModel(m); err != nil {
		return nil, err
	}
	return &Sink{store: s, model: m, version: version, schema: s.Version(m.Name(), version), turn: turnOf(m)}, nil
}

// Open takes over a partition by reading its checkpoint. If the version was retired or dropped, the error wraps
// event.ErrUnavailable, because the driver will soon stop its runner.
func (s *Sink) Open(ctx context.Context, p runner.Partition) (runner.Session, error) {
	session := &session{sink: s, p: p}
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
		return nil, s.failed(ctx, "read the checkpoint", err)
	case state == string(rebuild.Retired):
		return nil, fmt.Errorf("%w: version %d of %s is retired", event.ErrUnavailable, s.version, s.model.Name())
	}
	if session.found = topic != nil; session.found {
		session.checkpoint = runner.Checkpoint{TopicID: *topic, Next: *next, CommandOffset: *command}
	}
	return session, nil
}

// failed wraps an error in one of the categories that the runner handles.
func (s *Sink) failed(ctx context.Context, doing string, err error) error {
	if cause := ctx.Err(); cause != nil {
		return cause
	}
	if c := classify(err); c == unavailable || c == again {
		return fmt.Errorf("%w: PostgreSQL: %s: %w", event.ErrUnavailable, doing, err)
	}
	return fmt.Errorf("PostgreSQL: %s of %s: %w", doing, s.model.Name(), err)
}

// session is the session for an owned partition.
type session struct {
	sink       *Sink
	p          runner.Partition
	checkpoint runner.Checkpoint
	found      bool
}

// key returns the primary key of the partition's checkpoint.
func (s *session) key() []any {
	return []any{s.sink.model.Name(), s.sink.version, s.p.Aggregate, string(s.p.Source), s.p.Number}
}

// Checkpoint implements runner.Session.
func (s *session) Checkpoint() (runner.Checkpoint, bool) { return s.checkpoint, s.found }

// Close implements runner.Session. It does nothing, because a session holds no connection.
func (s *session) Close() error { return nil }

// Parked returns the partition's pointers, including those of dropped events.
func (s *session) Parked(ctx context.Context) ([]runner.DeadLetter, error) {
	rows, _ := s.sink.store.pool.Query(ctx, `
		SELECT stream, "offset", reason, attempts, parked_at, retry, false FROM {meta}.parked
		WHERE projection = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5
		UNION ALL
		SELECT stream, "offset", reason, attempts, dropped_at, false, true FROM {meta}.dropped
		WHERE projection = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5
		ORDER BY 2`, s.key()...)
	out, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (runner.DeadLetter, error) {
		var p runner.DeadLetter
		err := row.Scan(&p.Stream, &p.Offset, &p.Reason, &p.Attempts, &p.ParkedAt, &p.Retry, &p.Dropped)
		return p, err
	})
	if err != nil {
		return nil, s.sink.failed(ctx, "read the parked events", err)
	}
	return out, nil
}

// collisions is how often a batch that collided with other transactions is retried before Apply returns an error.
const collisions = 10

// Apply commits the batch's changes, its pointers and the checkpoint in one transaction.
func (s *session) Apply(ctx context.Context, b *runner.Batch) error {
	if len(b.Events)+len(b.Outcomes) > 0 {
		if err := s.sink.turn.take(ctx); err != nil {
			return err
		}
		defer s.sink.turn.give()
	}
	for attempt := 0; ; attempt++ {
		err := s.transact(ctx, b)
		var p *runner.Poison
		switch {
		case err == nil:
			s.checkpoint, s.found = b.To, true
			s.sink.store.notify.moved(s.sink.model.Name())
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.As(err, &p), errors.Is(err, event.ErrFenced), errors.Is(err, event.ErrCorrupt), errors.Is(err, runner.ErrHeld):
			return err
		}
		switch classify(err) {
		case again:
			if attempt < collisions {
				if err := backoff.Sleep(ctx, rand.N(time.Duration(attempt+1)*5*time.Millisecond)); err != nil {
					return err
				}
				continue
			}
		case data:
			return s.blame(ctx, b, err)
		}
		return s.sink.failed(ctx, "apply a batch", err)
	}
}

// transact applies the batch in one transaction. It updates the checkpoint first. The lock on that row makes another
// owner's batch wait, and then fail as a whole.
func (s *session) transact(ctx context.Context, b *runner.Batch) error {
	return pgx.BeginFunc(ctx, s.sink.store.pool, func(tx pgx.Tx) error {
		if err := s.advance(ctx, tx, b); err != nil {
			return err
		}
		return s.change(ctx, tx, b)
	})
}

// change makes the read model apply the batch, unless it only moves the checkpoint.
func (s *session) change(ctx context.Context, tx pgx.Tx, b *runner.Batch) (err error) {
	if len(b.Events)+len(b.Outcomes) == 0 {
		return nil
	}
	if err := s.sink.turn.lock(ctx, tx, s.sink.schema); err != nil {
		return err
	}
	defer func() {
		if v := recover(); v != nil {
			s.sink.store.log.Error("the read model panicked", "projection", s.sink.model.Name(), "panic", v, "stack", string(debug.Stack()))
			err = &panicked{v}
		}
	}()
	return s.sink.model.Apply(ctx, tx, b)
}

// begin takes a shared lock on the version, which delays a switch or a drop until the transaction ends. It returns
// false if one is in progress. It also disables sequential scans. A connection caches the plans of prepared
// statements, and a plan made while a table was nearly empty would compare each of a batch's keys with every row, for
// a minute or more while the table fills.
const begin = `SELECT pg_try_advisory_xact_lock_shared(hashtext($1::text), $2::int),
	set_config('enable_seqscan', 'off', true) || set_config('synchronous_commit', $3::text, true)`

// inside sets the search path to the version's schema, for the read model. It comes after the sink's own statements,
// so that they always have the same search path. Otherwise, PostgreSQL would plan them again.
const inside = `SELECT set_config('search_path', quote_ident($1), true)`

// live is the condition that the version exists and is not retired.
const live = `EXISTS (SELECT FROM {meta}.versions v WHERE v.projection = $1 AND v.version = $2 AND v.state <> 'retired')`

// advance updates the checkpoint and the pointers, if they still are as the batch expects.
func (s *session) advance(ctx context.Context, tx pgx.Tx, b *runner.Batch) error {
	commit := cmp.Or(s.sink.store.cfg.ConnConfig.RuntimeParams["synchronous_commit"], "off")
	// If the checkpoint stays where it was, it would not show that a crash has undone the batch.
	if _, durable := s.sink.model.(postgres.Durable); commit == "off" && (durable || b.From == b.To) {
		commit = "on"
	}
	var q pgx.Batch
	q.Queue(begin, s.sink.store.Of(s.sink.model.Name()), s.sink.version, commit)
	key := s.key()
	if s.found {
		q.Queue(s.sink.store.SQL(`UPDATE {meta}.checkpoints SET next_offset = $6, command_offset = $7, topic_id = $8, updated_at = now()
			WHERE projection = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5
			AND next_offset = $9 AND command_offset = $10 AND `+live),
			append(key, b.To.Next, b.To.CommandOffset, b.To.TopicID, b.From.Next, b.From.CommandOffset)...)
	} else {
		q.Queue(s.sink.store.SQL(`INSERT INTO {meta}.checkpoints (projection, version, aggregate, source, partition, next_offset, command_offset, topic_id)
			SELECT $1, $2, $3, $4, $5, $6, $7, $8 WHERE `+live+` ON CONFLICT DO NOTHING`),
			append(key, b.To.Next, b.To.CommandOffset, b.To.TopicID)...)
	}
	if len(b.Unpark) > 0 {
		q.Queue(s.sink.store.SQL(`WITH p AS (DELETE FROM {meta}.parked
				WHERE projection = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5 AND "offset" = ANY($6)
				RETURNING 1),
			d AS (DELETE FROM {meta}.dropped
				WHERE projection = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5 AND "offset" = ANY($6)
				RETURNING 1)
			SELECT 1 FROM p UNION ALL SELECT 1 FROM d`), append(s.key(), b.Unpark)...)
	}
	if len(b.Park) > 0 {
		s.sink.store.queuePark(&q, s.key(), b.Park)
	}
	q.Queue(inside, s.sink.schema)
	results := tx.SendBatch(ctx, &q)
	defer func() { _ = results.Close() }()
	if err := began(results.QueryRow()); err != nil {
		return err
	}
	tag, err := results.Exec()
	if err != nil {
		return err
	}
	if tag.RowsAffected() != 1 {
		return fmt.Errorf("%w: the checkpoint of %s in %s is no longer %d", event.ErrFenced, b.Partition, s.sink.model.Name(), b.From.Next)
	}
	if len(b.Unpark) > 0 {
		tag, err := results.Exec()
		if err != nil {
			return err
		}
		if tag.RowsAffected() != int64(len(b.Unpark)) {
			return fmt.Errorf("%w: of %d parked events of %s in %s, %d are left", event.ErrFenced, len(b.Unpark), b.Partition, s.sink.model.Name(), tag.RowsAffected())
		}
	}
	if len(b.Park) > 0 {
		if _, err := results.Exec(); err != nil {
			return err
		}
	}
	return results.Close()
}

// began reads the result of begin.
func began(row pgx.Row) error {
	var ok bool
	var settings string
	switch err := row.Scan(&ok, &settings); {
	case err != nil:
		return err
	case !ok:
		return runner.ErrHeld
	}
	return nil
}

func (s catalog) queuePark(q *pgx.Batch, key []any, pointers []runner.DeadLetter) {
	n := len(pointers)
	offsets, streams, reasons := make([]int64, n), make([]string, n), make([]string, n)
	attempts, retries, times := make([]int32, n), make([]bool, n), make([]time.Time, n)
	for i, p := range pointers {
		offsets[i], streams[i], reasons[i] = p.Offset, postgres.Text(string(p.Stream)), postgres.Text(p.Reason)
		attempts[i], retries[i], times[i] = int32(p.Attempts), p.Retry, p.ParkedAt
	}
	q.Queue(s.SQL(`INSERT INTO {meta}.parked (projection, version, aggregate, source, partition, "offset", stream, reason, attempts, retry, parked_at)
		SELECT $1, $2, $3, $4, $5, u.* FROM unnest($6::bigint[], $7::text[], $8::text[], $9::int[], $10::bool[], $11::timestamptz[]) AS u
		ON CONFLICT (projection, version, aggregate, source, partition, "offset") DO UPDATE SET
			reason = excluded.reason, attempts = excluded.attempts, retry = excluded.retry, parked_at = excluded.parked_at`),
		append(key, offsets, streams, reasons, attempts, retries, times)...)
}
