package store

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Shard returns the jobs of the inbound.
func (s *Store) Shard() jobqueue.Shard { return jobqueue.TopicShard(s.db.Names, s.name) }

// Summary describes the jobs of the inbound.
func (s *Store) Summary(ctx context.Context) (jobqueue.Summary, error) {
	return s.Shard().Summary(ctx, s.db)
}

// Commit stores the positions, together with the jobs for those records before them that are not done. A Commit may be
// repeated.
func (l *Lease) Commit(ctx context.Context, positions []foreigntopic.Position, unfinished []jobs.Row) error {
	offsets, epochs := toColumns(positions)
	return l.transact(ctx, "store the progress", func(t tables) (int64, error) {
		added, err := l.store.withoutCommitted(ctx, t, unfinished)
		if err != nil {
			return 0, err
		}

		revision, err := l.update(ctx, t, `offsets = $4, epochs = $5, revision = revision + 1`, offsets, epochs)
		if err != nil {
			return 0, err
		}

		return revision, t.addJobs(ctx, l.store.Shard(), added)
	})
}

func (t tables) addJobs(ctx context.Context, shard jobqueue.Shard, rows []jobs.Row) error {
	if len(rows) == 0 {
		return nil
	}

	var statements pgx.Batch
	shard.Add(&statements, rows)
	return t.tx.SendBatch(ctx, &statements).Close()
}

// withoutCommitted returns the jobs that the stored positions have not passed. A Commit whose response was lost has
// stored the others. They must not be stored again, because they may have been done since.
func (s *Store) withoutCommitted(ctx context.Context, t tables, rows []jobs.Row) ([]jobs.Row, error) {
	if len(rows) == 0 {
		return nil, nil
	}

	stored, err := s.lockState(ctx, t)
	if err != nil {
		return nil, err
	}

	isCommitted := func(r jobs.Row) bool { return r.Offset < stored.In(int(r.Partition)).Offset }
	return slices.DeleteFunc(slices.Clone(rows), isCommitted), nil
}

// Transact implements jobqueue.Config.Transact.
func (l *Lease) Transact(ctx context.Context, statements *pgx.Batch, finishesJobs bool) error {
	return l.transact(ctx, "update the jobs", func(t tables) (int64, error) {
		revision, err := l.update(ctx, t, `revision = revision + $4::boolean::integer`, finishesJobs)
		if err != nil {
			return 0, err
		}

		return revision, t.tx.SendBatch(ctx, statements).Close()
	})
}

// SeekCounts contains the numbers of the jobs that a seek concerns.
type SeekCounts struct {
	// Dropped counts the dropped jobs from the new offsets on.
	Dropped int64
	// Skipped counts the waiting jobs before the new offsets.
	Skipped int64
}

// CountForSeek counts the jobs for a seek to the given offsets, which are by partition.
func (s *Store) CountForSeek(ctx context.Context, topicID [16]byte, to map[int]int64) (counts SeekCounts, err error) {
	prefix := identityPrefix(topicID)
	err = jobqueue.EachInput(ctx, s.db, s.name, func(job jobs.Row) {
		next, isMoved := to[int(job.Partition)]
		switch isReadAgain := job.Offset >= next; {
		case !isMoved || !strings.HasPrefix(job.Input, prefix):
		case job.State == jobs.Waiting && !isReadAgain:
			counts.Skipped++
		case job.State == jobs.Dropped && isReadAgain:
			counts.Dropped++
		}
	})
	return counts, err
}

// discardWaiting deletes the waiting jobs of some partitions of a topic.
func (s *Store) discardWaiting(ctx context.Context, t tables, topicID [16]byte, partitions []int) error {
	var statements pgx.Batch
	s.Shard().Discard(&statements, `state = 'waiting' AND starts_with(input, $3) AND partition = ANY ($4::integer[])`,
		identityPrefix(topicID), partitions)
	return t.tx.SendBatch(ctx, &statements).Close()
}
