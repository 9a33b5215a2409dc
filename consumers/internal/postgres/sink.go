package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Sink keeps one version of a read model up to date. It is safe for concurrent use.
type Sink struct {
	store   *Store
	model   readmodel.ReadModel
	version int
	// schema contains the version's tables.
	schema string
	// exclusion keeps the sink out of shared transactions after it was slow or has failed.
	exclusion exclusion
	// held is shared by all sessions of a read model that is not parallel.
	held holding
	// holdingPause keeps the sink from holding batches after that has failed.
	holdingPause exclusion
}

var _ runner.JointSink = (*Sink)(nil)

// Sink returns the sink for a version of a read model. Errors wrap event.ErrConfig.
func (s *Store) Sink(m readmodel.ReadModel, version int) (*Sink, error) {
	if err := readmodel.CheckModel(m); err != nil {
		return nil, err
	}

	return &Sink{store: s, model: m, version: version, schema: s.Version(m.Name(), version)}, nil
}

// Open takes over a partition by reading its checkpoint. If the version was retired or dropped, the error wraps
// event.ErrUnavailable. The runner then keeps retrying until the rebuild.Driver notices the change and stops it.
func (s *Sink) Open(ctx context.Context, p readmodel.Partition) (runner.Session, error) {
	session := &session{sink: s, partition: p, held: &s.held}
	if readmodel.IsParallel(s.model) {
		session.held = &holding{}
	}

	var state string
	var topic *[16]byte
	var next, command *int64
	var epochs int32
	var seek []int64
	var last topology.Seek
	err := s.store.pool.QueryRow(ctx, `SELECT v.state, c.topic_id, c.next_offset, c.command_offset, c.seek,
			coalesce(c.replay_first, 0), coalesce(c.skips_waiting, false),
			coalesce(c.leader_epoch + 1, 0)
		FROM {meta}.versions v LEFT JOIN {meta}.checkpoints c ON c.consumer = v.consumer AND c.version = v.version
			AND c.aggregate = $3 AND c.source = $4 AND c.partition = $5
		WHERE v.consumer = $1 AND v.version = $2`, session.key()...).
		Scan(&state, &topic, &next, &command, &seek, &last.First, &last.SkipsWaiting, &epochs)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, fmt.Errorf("%w: there is no version %d of %s", event.ErrUnavailable, s.version, s.model.Name())
	case err != nil:
		return nil, s.wrapError(ctx, "read the checkpoint", err)
	case state == string(operator.VersionRetired):
		return nil, fmt.Errorf("%w: version %d of %s is retired", event.ErrUnavailable, s.version, s.model.Name())
	}

	session.found = topic != nil
	if session.found {
		session.checkpoint = readmodel.Checkpoint{TopicID: *topic, Next: *next, CommandOffset: *command, Epochs: epochs}
		last.Number = seek[0]
		last.From = seek[1]
		last.To = seek[2]
		session.checkpoint.Seek = last
	}

	return session, nil
}

// wrapError wraps an error in one of the categories that the runner handles. It returns nil if err is nil.
func (s *Sink) wrapError(ctx context.Context, operation string, err error) error {
	if err == nil {
		return nil
	}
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
	partition  readmodel.Partition
	checkpoint readmodel.Checkpoint
	// found reports whether the database contains a checkpoint for the partition.
	found bool
	// held has the batches that the session has accepted, but not stored yet.
	held *holding
}

// key returns the primary key of the partition's checkpoint.
func (s *session) key() []any {
	return []any{
		s.sink.model.Name(), s.sink.version, s.partition.Aggregate, string(s.partition.Source),
		s.partition.Number,
	}
}

// Checkpoint implements runner.Session.
func (s *session) Checkpoint() (readmodel.Checkpoint, bool) { return s.checkpoint, s.found }

// Close implements runner.Session. The next owner of the partition repeats the batches that were held.
func (s *session) Close() error {
	s.held.leave(s)
	return nil
}

// DeadLetters returns the partition's dead letters, including the dropped ones that still permit a gap.
func (s *session) DeadLetters(ctx context.Context) ([]readmodel.DeadLetter, error) {
	rows, _ := s.sink.store.pool.Query(ctx, `
		SELECT stream, "offset", reason, attempts, dead_lettered_at, retry, false, dependent, command_offset
		FROM {meta}.dead_letters
		WHERE consumer = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5
		UNION ALL
		SELECT stream, "offset", reason, attempts, dropped_at, false, true, false, 0 FROM {meta}.dropped
		WHERE consumer = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5 AND NOT passed
		ORDER BY 2`, s.key()...)
	letters, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (readmodel.DeadLetter, error) {
		var letter readmodel.DeadLetter
		err := row.Scan(&letter.Stream, &letter.Offset, &letter.Reason, &letter.Attempts, &letter.DeadLetteredAt,
			&letter.Retry, &letter.Dropped, &letter.IsDependent, &letter.CommandOffset)
		return letter, err
	})
	return letters, s.sink.wrapError(ctx, "read the dead letters", err)
}

// Apply implements runner.Session.
func (s *session) Apply(ctx context.Context, b *readmodel.Batch) error {
	return s.sink.ApplyAll(ctx, []runner.Step{{Session: s, Batch: b}})
}

// ApplyAll implements runner.JointSink. It commits the changes, the dead letters and the checkpoints in one
// transaction, which other sinks may share.
func (s *Sink) ApplyAll(ctx context.Context, steps []runner.Step) error {
	merged := runner.Merge(steps)
	if isHeld, err := s.hold(ctx, steps, merged); isHeld || err != nil {
		return err
	}

	own := s.newShare(ctx, steps, merged)
	committed := own != nil && s.store.groupCommit.commit(own)
	if !committed {
		if err := s.applyAlone(ctx, steps, merged); err != nil {
			s.exclusion.extend()
			return err
		}

		s.store.notify.signal()
	}

	for _, step := range steps {
		owner := step.Session.(*session)
		owner.checkpoint = step.Batch.To
		owner.found = true
	}

	return nil
}

// maxConflictRetries is how often a batch that collided with other transactions is retried before Apply returns an
// error.
const maxConflictRetries = 10

// conflictPauseStep is how much the longest pause grows with each of these retries.
const conflictPauseStep = 5 * time.Millisecond

// applyAlone applies the steps in a separate transaction. It updates the checkpoints first, which locks their rows. If
// another process applies a batch to the same partition, that batch waits for the lock, finds a changed checkpoint, and
// fails as a whole.
func (s *Sink) applyAlone(ctx context.Context, steps []runner.Step, merged *readmodel.Batch) error {
	for attempt := 0; ; attempt++ {
		err := pgx.BeginFunc(ctx, s.store.pool, func(tx pgx.Tx) error {
			if err := s.advance(ctx, tx, steps); err != nil {
				return err
			}

			return s.applyToModel(ctx, tx, merged)
		})
		class := classify(err)
		switch {
		case err == nil, ctx.Err() == nil && isHandledByRunner(err):
			return err
		case class == classConflict && attempt < maxConflictRetries:
			maxPause := time.Duration(attempt+1) * conflictPauseStep
			if err := backoff.Sleep(ctx, rand.N(maxPause)); err != nil {
				return err
			}
		case class == classData:
			return s.findFailingEvent(ctx, merged, err)
		default:
			return s.wrapError(ctx, "apply a batch", err)
		}
	}
}

// isHandledByRunner reports whether the runner has specific handling for an error, which must then be returned
// unchanged.
func isHandledByRunner(err error) bool {
	return errors.As(err, new(*readmodel.RejectionError)) || errors.Is(err, wire.ErrFenced) ||
		errors.Is(err, event.ErrCorrupt) ||
		errors.Is(err, runner.ErrHeld)
}

// applyToModel makes the read model apply the batch, unless it only moves checkpoints.
func (s *Sink) applyToModel(ctx context.Context, tx pgx.Tx, batch *readmodel.Batch) error {
	if len(batch.Events)+len(batch.Outcomes) == 0 {
		return nil
	}

	err := usercode.Catch(func() error { return s.model.Apply(ctx, tx, batch) })
	if usercode.IsPanic(err) {
		s.store.log.Error("the read model panicked", "consumer", s.model.Name(), "error", err, usercode.Stack(err))
	}

	return err
}

// setTransactionOptions is the first statement of a transaction. It sets synchronous_commit, and disables sequential
// scans. It also lifts the database's limit for statements, which would cancel a large batch at each attempt.
//
// A connection caches the plans of prepared statements. A plan from the time when a table was nearly empty would use a
// sequential scan. While the table fills, that plan would compare each key of a batch with every row, and would stay in
// use for a minute or more.
const setTransactionOptions = `SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true),
	set_config('synchronous_commit', $1::text, true), set_config('statement_timeout', '0', true)`

// setSearchPath sets the search path to the version's schema, for the read model. It comes after the sink's own
// statements, so that they always have the same search path. Otherwise, PostgreSQL would plan them again.
const setSearchPath = `SELECT set_config('search_path', quote_ident($1), true)`

// needsDurableCommit reports whether the commit of the steps must wait until they are on disk.
func (s *Sink) needsDurableCommit(steps []runner.Step) bool {
	isDurable := readmodel.IsDurable(s.model)
	return slices.ContainsFunc(steps, func(step runner.Step) bool {
		// A crash is detected by a checkpoint that has moved back. That does not work for a batch that leaves the
		// checkpoint unchanged, so such a batch must be on disk.
		if step.Batch.From == step.Batch.To && !step.Batch.CompareOnly {
			return true
		}

		changesProgress := len(step.Batch.Events) > 0 || step.Batch.FirstValid != nil
		return isDurable && (changesProgress || !step.Session.(*session).found)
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

// The SQLSTATEs that the SQL function "advance" raises. The migrations define that function.
const (
	// codeHeld means that a switch or a drop has locked the version.
	codeHeld = "CQ001"
	// codeFenced means that the stored checkpoint is not the expected one, or that the version was retired or dropped.
	codeFenced = "CQ002"
)

// queueAdvance queues a call of the SQL function "advance", which compares and sets the checkpoints of the steps.
func (s *Sink) queueAdvance(statements *pgx.Batch, steps []runner.Step) {
	stepCount := len(steps)
	aggregates := make([]string, stepCount)
	sources := make([]string, stepCount)
	numbers := make([]int32, stepCount)
	topics := make([]pgtype.UUID, stepCount)
	epochs := make([]int32, stepCount)
	const offsetsPerStep = 8
	offsets := make([]int64, 0, offsetsPerStep*stepCount)
	for i, step := range steps {
		owner := step.Session.(*session)
		from := step.Batch.From
		to := step.Batch.To
		if !owner.found {
			from.Next = -1 // the function then expects that there is no checkpoint
		}

		aggregates[i] = owner.partition.Aggregate
		sources[i] = string(owner.partition.Source)
		numbers[i] = owner.partition.Number
		topics[i] = pgtype.UUID{Bytes: to.TopicID, Valid: true}
		epochs[i] = to.LeaderEpoch()
		offsets = append(offsets, from.Next, from.CommandOffset, from.Seek.Number,
			to.Next, to.CommandOffset, to.Seek.Number, to.Seek.From, to.Seek.To)
	}

	statements.Queue(s.store.SQL(`SELECT {meta}.advance($1, $2, $3, $4, $5, $6, $7, $8, $9)`),
		s.store.Of(s.model.Name()), s.model.Name(), s.version, aggregates, sources, numbers, topics, offsets, epochs)
}

// advance updates the checkpoints and the dead letters, and sets the search path for the read model. It returns
// wire.ErrFenced if another process has changed them, and runner.ErrHeld if the version is locked.
func (s *Sink) advance(ctx context.Context, tx pgx.Tx, steps []runner.Step) error {
	var statements pgx.Batch
	statements.Queue(setTransactionOptions, s.store.synchronousCommit(s.needsDurableCommit(steps)))
	s.queueAdvance(&statements, steps)
	for _, step := range steps {
		owner := step.Session.(*session)
		batch := step.Batch
		if len(batch.RemoveDeadLetters) > 0 {
			s.queueRemoveDeadLetters(&statements, owner.key(), batch)
		}

		if len(batch.AddDeadLetters) > 0 {
			s.store.queueDeadLetters(&statements, owner.key(), batch)
		}

		if len(batch.Jobs) > 0 {
			owner.shard().Add(&statements, batch.Jobs)
		}

		if batch.FirstValid != nil {
			owner.queueDiscard(&statements, batch)
		}

		if batch.To.Seek != batch.From.Seek {
			owner.queueSeek(&statements, batch.To.Seek)
		}
	}

	statements.Queue(setSearchPath, s.schema)
	err := tx.SendBatch(ctx, &statements).Close()
	switch pg.SQLState(err) {
	case codeHeld:
		return runner.ErrHeld
	case codeFenced:
		return fmt.Errorf("%w: %w", wire.ErrFenced, err)
	default:
		return err
	}
}

// queueRemoveDeadLetters queues the statement that deletes the dead letters which a batch has resolved. The statement
// fails with wire.ErrFenced if one of them no longer exists. key is the primary key of the partition's checkpoint.
func (s *Sink) queueRemoveDeadLetters(statements *pgx.Batch, key []any, batch *readmodel.Batch) {
	statement := s.store.SQL(`WITH p AS (DELETE FROM {meta}.dead_letters
			WHERE consumer = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5
				AND "offset" = ANY($6)
			RETURNING 1),
		d AS (UPDATE {meta}.dropped SET passed = true
			WHERE consumer = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5
				AND "offset" = ANY($6) AND NOT passed
			RETURNING 1)
		SELECT 1 FROM p UNION ALL SELECT 1 FROM d`)
	statements.Queue(statement, append(key, batch.RemoveDeadLetters)...).Exec(func(tag pgconn.CommandTag) error {
		if tag.RowsAffected() != int64(len(batch.RemoveDeadLetters)) {
			return fmt.Errorf("%w: of %d dead letters of %s in %s, %d are left",
				wire.ErrFenced, len(batch.RemoveDeadLetters), batch.Partition, s.model.Name(), tag.RowsAffected())
		}

		return nil
	})
}

// These statements store the dead letters of a partition. $1 to $5 are the key of its checkpoint.
const (
	givenDeadLetters = `unnest($6::bigint[], $7::text[], $8::text[], $9::int[], $10::bool[], $11::timestamptz[],
		$12::bool[], $13::bigint[])
		AS u ("offset", stream, reason, attempts, retry, dead_lettered_at, dependent, command_offset)`

	upsertDeadLetters = `INSERT INTO {meta}.dead_letters
			(consumer, version, aggregate, source, partition, "offset", stream, reason, attempts, retry,
			dead_lettered_at, dependent, command_offset)
		SELECT $1, $2, $3, $4, $5, u.* FROM ` + givenDeadLetters + `
		ON CONFLICT (consumer, version, aggregate, source, partition, "offset") DO UPDATE SET
			reason = excluded.reason, attempts = excluded.attempts, dependent = excluded.dependent,
			retry = excluded.retry, dead_lettered_at = excluded.dead_lettered_at`

	updateDeadLetters = `UPDATE {meta}.dead_letters d SET
			reason = u.reason, attempts = u.attempts, dependent = u.dependent,
			retry = u.retry, dead_lettered_at = u.dead_lettered_at
		FROM ` + givenDeadLetters + ` WHERE` + inPartition + `AND d."offset" = u."offset"`
)

// queueDeadLetters queues the statement that stores Batch.AddDeadLetters.
func (s catalog) queueDeadLetters(statements *pgx.Batch, key []any, batch *readmodel.Batch) {
	letters := batch.AddDeadLetters
	n := len(letters)
	offsets := make([]int64, n)
	streams := make([]string, n)
	reasons := make([]string, n)
	attempts := make([]int32, n)
	retries := make([]bool, n)
	times := make([]time.Time, n)
	dependent := make([]bool, n)
	commands := make([]int64, n)
	for i, letter := range letters {
		offsets[i] = letter.Offset
		streams[i] = projection.CleanText(string(letter.Stream))
		reasons[i] = projection.CleanText(letter.Reason)
		attempts[i] = int32(letter.Attempts)
		retries[i] = letter.Retry
		times[i] = letter.DeadLetteredAt
		dependent[i] = letter.IsDependent
		commands[i] = letter.CommandOffset
	}

	statement := upsertDeadLetters
	if batch.IsRetry {
		statement = updateDeadLetters
	}

	statements.Queue(s.SQL(statement),
		append(key, offsets, streams, reasons, attempts, retries, times, dependent, commands)...)
}
