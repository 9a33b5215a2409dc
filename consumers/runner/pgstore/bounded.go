package pgstore

import (
	"context"
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
)

// boundedSink is a sink that takes each partition up to a given offset, and ignores what comes later.
type boundedSink struct {
	runner.JointSink
	progress func(done, total int64)
	reached  func()

	mu struct {
		sync.Mutex
		// ends are the offsets, left those of partitions that have not reached them.
		ends, left  map[partitionKey]int64
		done, total int64
	}
}

// partitionKey is a partition.
type partitionKey struct {
	aggregate string
	source    runner.Source
	number    int32
}

// newBoundedSink returns a sink that calls reached when all partitions are at their checkpoints. It returns nil if they
// have been from the start.
func newBoundedSink(
	s runner.JointSink,
	checkpoints []rebuild.Checkpoint,
	progress func(done, total int64),
	reached func(),
) *boundedSink {
	u := &boundedSink{JointSink: s, progress: progress, reached: reached}
	u.mu.ends = map[partitionKey]int64{}
	u.mu.left = map[partitionKey]int64{}
	for _, c := range checkpoints {
		if c.Next > 0 {
			at := partitionKey{c.Aggregate, c.Source, c.Partition}
			u.mu.ends[at], u.mu.left[at] = c.Next, c.Next
			u.mu.total += c.Next
		}
	}

	if len(u.mu.left) == 0 {
		return nil
	}

	return u
}

// Open implements runner.Sink.
func (u *boundedSink) Open(ctx context.Context, p runner.Partition) (runner.Session, error) {
	s, err := u.JointSink.Open(ctx, p)
	if err != nil {
		return nil, err
	}

	at := partitionKey{p.Aggregate, p.Source, p.Number}
	u.mu.Lock()
	end := u.mu.ends[at]
	u.mu.Unlock()
	if c, _ := s.Checkpoint(); end > 0 && c.Next >= end { // the last batch was committed, but its answer was lost
		u.advance(at, 0, true)
	}

	return &boundedSession{Session: s, until: u, at: at, end: end}, nil
}

type boundedSession struct {
	runner.Session
	until *boundedSink
	at    partitionKey
	end   int64
}

// Apply implements runner.Session.
func (s *boundedSession) Apply(ctx context.Context, b *runner.Batch) error {
	return s.until.ApplyAll(ctx, []runner.Step{{Session: s, Batch: b}})
}

// ApplyAll implements runner.Joint. It applies the parts of the batches before the ends.
func (u *boundedSink) ApplyAll(ctx context.Context, steps []runner.Step) error {
	var parts []runner.Step
	var of []*boundedSession
	for _, st := range steps {
		// A batch after the end is ignored. If it were held, it would take the memory of partitions that are behind.
		if s := st.Session.(*boundedSession); st.Batch.From.Next < s.end {
			parts = append(parts, runner.Step{Session: s.Session, Batch: truncateBatch(*st.Batch, s.end)})
			of = append(of, s)
		}
	}

	if len(parts) == 0 {
		return nil
	}

	if err := u.JointSink.ApplyAll(ctx, parts); err != nil {
		return err
	}

	for i, s := range of {
		b := parts[i].Batch
		u.advance(s.at, b.To.Next-b.From.Next, b.To.Next == s.end)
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

func (u *boundedSink) advance(at partitionKey, by int64, reached bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.done += by
	if u.progress != nil {
		u.progress(u.mu.done, u.mu.total)
	}

	if _, left := u.mu.left[at]; left && reached {
		delete(u.mu.left, at)
		if len(u.mu.left) == 0 {
			u.reached()
		}
	}
}
