package postgres

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// boundedSink is a sink that applies each partition up to an end offset, and ignores later records. Comparisons use it
// to fill a version exactly as far as another one.
type boundedSink struct {
	runner.JointSink
	// progress, if not nil, is called with the number of offsets that have been applied, and their total.
	progress func(done, total int64)
	// stop is called with nil when all partitions have reached their end offsets, or with the reason why they cannot.
	stop func(error)

	mu struct {
		sync.Mutex
		// ends contains the end of each partition. unfinished contains only the partitions that have not reached their
		// ends yet.
		ends, unfinished map[partitionKey]rebuild.Checkpoint
		// done and total are the arguments for progress.
		done, total int64
	}
}

// partitionKey identifies a partition.
type partitionKey struct {
	aggregate string
	source    readmodel.Source
	number    int32
}

func partitionKeyOf(c rebuild.Checkpoint) partitionKey {
	return partitionKey{c.Aggregate, c.Source, c.Partition}
}

// newBoundedSink returns a sink that calls stop when all partitions have reached their checkpoints. It returns nil
// if there is nothing to apply.
func newBoundedSink(
	inner runner.JointSink,
	checkpoints []rebuild.Checkpoint,
	progress func(done, total int64),
	stop func(error),
) *boundedSink {
	bounded := &boundedSink{JointSink: inner, progress: progress, stop: stop}
	bounded.mu.ends = map[partitionKey]rebuild.Checkpoint{}
	bounded.mu.unfinished = map[partitionKey]rebuild.Checkpoint{}
	for _, checkpoint := range checkpoints {
		if checkpoint.Next > 0 {
			key := partitionKeyOf(checkpoint)
			bounded.mu.ends[key] = checkpoint
			bounded.mu.unfinished[key] = checkpoint
			bounded.mu.total += checkpoint.Next
		}
	}

	if len(bounded.mu.unfinished) == 0 {
		return nil
	}

	return bounded
}

// Open implements runner.Sink.
func (bs *boundedSink) Open(ctx context.Context, p readmodel.Partition) (runner.Session, error) {
	session, err := bs.JointSink.Open(ctx, p)
	if err != nil {
		return nil, err
	}

	partition := partitionKey{p.Aggregate, p.Source, p.Number}
	bs.mu.Lock()
	end := bs.mu.ends[partition]
	bs.mu.Unlock()
	if end.Next > 0 && end.TopicID != p.TopicID {
		err := &IncomparableError{"its rows are older than a recovery of the log " + p.Aggregate}
		bs.stop(err)
		return nil, errors.Join(err, session.Close())
	}

	if c, _ := session.Checkpoint(); end.Next > 0 && c.Next >= end.Next {
		// The last batch was committed, but the response was lost, so the partition was not counted as finished.
		const isFinished = true
		bs.advance(partition, 0, isFinished)
	}

	return &boundedSession{Session: session, sink: bs, key: partition, end: end}, nil
}

// boundedSession is the session of a boundedSink for one partition. end is where it stops applying.
type boundedSession struct {
	runner.Session
	sink *boundedSink
	key  partitionKey
	end  rebuild.Checkpoint
}

// Apply implements runner.Session.
func (s *boundedSession) Apply(ctx context.Context, b *readmodel.Batch) error {
	return s.sink.ApplyAll(ctx, []runner.Step{{Session: s, Batch: b}})
}

// ApplyAll implements runner.JointSink. It applies only the records before each partition's end offset.
func (bs *boundedSink) ApplyAll(ctx context.Context, steps []runner.Step) error {
	var parts []runner.Step
	var sessions []*boundedSession
	for _, step := range steps {
		// A batch after the end is ignored. Holding it would use memory that slower partitions need.
		session := step.Session.(*boundedSession)
		if step.Batch.From.Next < session.end.Next {
			parts = append(parts, runner.Step{Session: session.Session, Batch: truncateBatch(*step.Batch, session.end)})
			sessions = append(sessions, session)
		}
	}

	if len(parts) == 0 {
		return nil
	}

	// A partition counts as finished only when all its batches are stored.
	for i, session := range sessions {
		if parts[i].Batch.To.Next == session.end.Next {
			for _, part := range parts {
				part.Batch.HasBacklog = false
			}
		}
	}

	if err := bs.JointSink.ApplyAll(ctx, parts); err != nil {
		return err
	}

	for i, session := range sessions {
		b := parts[i].Batch
		bs.advance(session.key, b.To.Next-b.From.Next, b.To.Next == session.end.Next)
	}

	return nil
}

// truncateBatch returns the part of a batch before the checkpoint of another version. The result stores that
// checkpoint, so that any process can continue from it.
func truncateBatch(batch readmodel.Batch, end rebuild.Checkpoint) *readmodel.Batch {
	if batch.To.Next <= end.Next {
		return &batch
	}

	batch.To.Next = end.Next
	batch.To.CommandOffset = end.CommandOffset
	batch.To.Epochs = end.Epochs
	batch.RemoveDeadLetters = nil // the events that pass the gaps of dropped events may be after the end
	if i := slices.IndexFunc(batch.Events, func(e event.Recorded) bool { return e.Offset >= end.Next }); i >= 0 {
		batch.Events = batch.Events[:i]
	}

	if i := slices.IndexFunc(batch.Outcomes, func(o wire.Outcome) bool { return o.Offset >= end.Next }); i >= 0 {
		batch.Outcomes = batch.Outcomes[:i]
	}

	batch.AddDeadLetters = slices.DeleteFunc(slices.Clone(batch.AddDeadLetters),
		func(letter readmodel.DeadLetter) bool {
			return letter.Offset >= end.Next
		})
	return &batch
}

// advance adds offsetCount to the progress. isFinished reports whether the partition has reached its end offset.
func (bs *boundedSink) advance(key partitionKey, offsetCount int64, isFinished bool) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	bs.mu.done += offsetCount
	if bs.progress != nil {
		bs.progress(bs.mu.done, bs.mu.total)
	}

	if _, wasUnfinished := bs.mu.unfinished[key]; wasUnfinished && isFinished {
		delete(bs.mu.unfinished, key)
		if len(bs.mu.unfinished) == 0 {
			bs.stop(nil)
		}
	}
}
