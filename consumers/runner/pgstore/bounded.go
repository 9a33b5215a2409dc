package pgstore

import (
	"context"
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
)

// boundedSink is a sink that applies each partition up to an end offset, and ignores later records.
type boundedSink struct {
	runner.JointSink
	progress func(done, total int64)
	reached  func()

	mu struct {
		sync.Mutex
		// ends contains the end offsets of all partitions, and left those of the partitions that have not reached them.
		ends, left  map[partitionKey]int64
		done, total int64
	}
}

// partitionKey identifies a partition.
type partitionKey struct {
	aggregate string
	source    runner.Source
	number    int32
}

// newBoundedSink returns a sink that calls reached when all partitions have reached their checkpoints. It returns nil
// if there is nothing to apply.
func newBoundedSink(
	s runner.JointSink,
	checkpoints []rebuild.Checkpoint,
	progress func(done, total int64),
	reached func(),
) *boundedSink {
	bs := &boundedSink{JointSink: s, progress: progress, reached: reached}
	bs.mu.ends = map[partitionKey]int64{}
	bs.mu.left = map[partitionKey]int64{}
	for _, c := range checkpoints {
		if c.Next > 0 {
			at := partitionKey{c.Aggregate, c.Source, c.Partition}
			bs.mu.ends[at] = c.Next
			bs.mu.left[at] = c.Next
			bs.mu.total += c.Next
		}
	}

	if len(bs.mu.left) == 0 {
		return nil
	}

	return bs
}

// Open implements runner.Sink.
func (bs *boundedSink) Open(ctx context.Context, p runner.Partition) (runner.Session, error) {
	s, err := bs.JointSink.Open(ctx, p)
	if err != nil {
		return nil, err
	}

	at := partitionKey{p.Aggregate, p.Source, p.Number}
	bs.mu.Lock()
	end := bs.mu.ends[at]
	bs.mu.Unlock()
	if c, _ := s.Checkpoint(); end > 0 && c.Next >= end { // the last batch was committed, but the response was lost
		bs.advance(at, 0, true)
	}

	return &boundedSession{Session: s, sink: bs, at: at, end: end}, nil
}

type boundedSession struct {
	runner.Session
	sink *boundedSink
	at   partitionKey
	end  int64
}

// Apply implements runner.Session.
func (s *boundedSession) Apply(ctx context.Context, b *runner.Batch) error {
	return s.sink.ApplyAll(ctx, []runner.Step{{Session: s, Batch: b}})
}

// ApplyAll implements runner.JointSink. It applies the parts of the batches before the ends.
func (bs *boundedSink) ApplyAll(ctx context.Context, steps []runner.Step) error {
	var parts []runner.Step
	var sessions []*boundedSession
	for _, st := range steps {
		// A batch after the end is ignored. Holding it would use memory that slower partitions need.
		s := st.Session.(*boundedSession)
		if st.Batch.From.Next < s.end {
			parts = append(parts, runner.Step{Session: s.Session, Batch: truncateBatch(*st.Batch, s.end)})
			sessions = append(sessions, s)
		}
	}

	if len(parts) == 0 {
		return nil
	}

	if err := bs.JointSink.ApplyAll(ctx, parts); err != nil {
		return err
	}

	for i, s := range sessions {
		b := parts[i].Batch
		bs.advance(s.at, b.To.Next-b.From.Next, b.To.Next == s.end)
	}

	return nil
}

// truncateBatch returns the part of a batch before an offset.
func truncateBatch(b runner.Batch, end int64) *runner.Batch {
	b.To.Next = min(b.To.Next, end)
	if i := slices.IndexFunc(b.Events, func(e event.Recorded) bool { return e.Offset >= end }); i >= 0 {
		b.Events = b.Events[:i]
	}

	if i := slices.IndexFunc(b.Outcomes, func(o event.Outcome) bool { return o.Offset >= end }); i >= 0 {
		b.Outcomes = b.Outcomes[:i]
	}

	b.AddDeadLetters = slices.DeleteFunc(slices.Clone(b.AddDeadLetters), func(p runner.DeadLetter) bool {
		return p.Offset >= end
	})
	return &b
}

func (bs *boundedSink) advance(at partitionKey, by int64, reached bool) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	bs.mu.done += by
	if bs.progress != nil {
		bs.progress(bs.mu.done, bs.mu.total)
	}

	if _, left := bs.mu.left[at]; left && reached {
		delete(bs.mu.left, at)
		if len(bs.mu.left) == 0 {
			bs.reached()
		}
	}
}
