package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/topology"
)

// inPartition selects the rows whose key begins with $1 to $5, the primary key of a checkpoint.
const inPartition = ` consumer = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5 `

// queue queues a statement whose first parameters are the primary key of the partition's checkpoint.
func (s *session) queue(statements *pgx.Batch, sql string, args ...any) *pgx.QueuedQuery {
	return statements.Queue(s.sink.store.SQL(sql), append(s.key(), args...)...)
}

func (s *session) shard() jobqueue.Shard {
	return jobqueue.PartitionShard(s.sink.store.Names, s.sink.model.Name(), s.partition.Aggregate, s.partition.Number)
}

// queueDiscard queues the statements for a batch that moves the checkpoint without reading events (see
// readmodel.Batch.FirstValid).
func (s *session) queueDiscard(statements *pgx.Batch, batch *readmodel.Batch) {
	isSeek := batch.To.Seek.Number != batch.From.Seek.Number
	isSameLog := batch.To.TopicID == batch.From.TopicID

	// A dead job stays while its event is read again, because only a retry may have the event handled. The job of a
	// redo does not depend on the checkpoint, so a failover does not remove it.
	s.shard().Discard(statements, `CASE WHEN $3 AND `+jobqueue.IsWaiting+` THEN true
			WHEN $4 AND read_again THEN false
			ELSE "offset" < $5 OR "offset" >= CASE WHEN `+jobqueue.IsWaiting+` THEN $6::bigint ELSE $7::bigint END END`,
		isSeek && batch.To.Seek.SkipsWaiting, isSameLog && !isSeek,
		*batch.FirstValid, batch.To.Next, max(batch.To.Next, batch.To.Seek.From))
}

// queueSeek queues the statement that stores the fields of a seek that the SQL function "advance" does not store.
func (s *session) queueSeek(statements *pgx.Batch, seek topology.Seek) {
	s.queue(statements,
		`UPDATE {meta}.checkpoints SET replay_first = $6, skips_waiting = $7 WHERE`+inPartition,
		seek.First, seek.SkipsWaiting)
}

// Owner is the owner of a subscriber's partition. Unlike a runner.Session, it is safe for concurrent use.
type Owner struct {
	session *session
	// seek is the number of the last seek when the Owner was created.
	seek int64
}

// OwnerOf returns the Owner for a session that a Sink has opened.
func OwnerOf(opened runner.Session) Owner {
	own := opened.(*session)
	return Owner{session: &session{sink: own.sink, partition: own.partition}, seek: own.checkpoint.Seek.Number}
}

// Shard returns the jobs of the partition.
func (o Owner) Shard() jobqueue.Shard { return o.session.shard() }

// Transact changes jobs. It fails with wire.ErrFenced after a seek, and if PostgreSQL has lost the progress up to the
// offset next. The commit does not wait for the disk: if a crash undoes it, events are handled again.
func (o Owner) Transact(ctx context.Context, changes *pgx.Batch, next int64) error {
	store := o.session.sink.store
	var statements pgx.Batch
	statements.Queue(setTransactionOptions, store.synchronousCommit(false))
	lock := o.session.queue(&statements,
		`SELECT FROM {meta}.checkpoints WHERE`+inPartition+`AND seek[1] = $6 AND next_offset >= $7 FOR UPDATE`, o.seek, next)
	lock.Exec(func(tag pgconn.CommandTag) error {
		if tag.RowsAffected() == 0 {
			return fmt.Errorf("%w: the checkpoint of %s has been moved", wire.ErrFenced, o.session.partition)
		}

		return nil
	})

	statements.QueuedQueries = append(statements.QueuedQueries, changes.QueuedQueries...)
	return o.session.sink.wrapError(ctx, "update the jobs", jobqueue.Send(ctx, store.pool, &statements))
}

// Summary describes the jobs that belong to the checkpoint at the offset next. After a failover, PostgreSQL can have
// those of an earlier checkpoint. The error then wraps wire.ErrFenced, or the consumer group would be told that no job
// is lost.
func (o Owner) Summary(ctx context.Context, next int64) (jobqueue.Summary, error) {
	pool := o.session.sink.store.pool
	summary, err := o.Shard().Summary(ctx, pool)
	if err != nil {
		return summary, err
	}

	const read = `SELECT coalesce(max(next_offset), 0) FROM {meta}.checkpoints WHERE` + inPartition
	var stored int64
	if err := pool.QueryRow(ctx, read, o.session.key()...).Scan(&stored); err != nil {
		return summary, o.session.sink.wrapError(ctx, "read the checkpoint", err)
	}
	if stored < next {
		return summary, fmt.Errorf("%w: PostgreSQL has lost progress of %s", wire.ErrFenced, o.session.partition)
	}

	return summary, nil
}

// Unhandled returns the offsets of the partition's jobs.
func (o Owner) Unhandled(ctx context.Context) (unhandled runner.Unhandled, err error) {
	partition := o.session.partition
	err = jobqueue.EachInput(ctx, o.session.sink.store.pool, o.session.sink.model.Name(), func(job jobs.Row) {
		switch {
		case job.Log != partition.Aggregate || job.Partition != partition.Number:
		case job.State == jobs.Waiting:
			unhandled.Waiting = append(unhandled.Waiting, job.Offset)
			unhandled.HasRedo = unhandled.HasRedo || job.ReadAgain
		case job.State == jobs.Dropped:
			unhandled.Dropped = append(unhandled.Dropped, job.Offset)
		default:
			unhandled.DeadLetters = append(unhandled.DeadLetters, job.Offset)
		}
	})
	return unhandled, err
}
