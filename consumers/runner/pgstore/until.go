package pgstore

import (
	"context"
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
)

// until is a sink that takes each partition up to a given offset, and ignores what comes later.
type until struct {
	runner.Sink
	progress func(done, total int64)
	reached  func()

	mu struct {
		sync.Mutex
		// ends are the offsets, left those of partitions that have not reached them.
		ends, left  map[place]int64
		done, total int64
	}
}

// place is a partition.
type place struct {
	aggregate string
	source    runner.Source
	number    int32
}

// newUntil returns a sink that calls reached when all partitions are at their checkpoints. It returns nil if they have been
// from the start.
func newUntil(s runner.Sink, checkpoints []rebuild.Checkpoint, progress func(done, total int64), reached func()) *until {
	u := &until{Sink: s, progress: progress, reached: reached}
	u.mu.ends, u.mu.left = map[place]int64{}, map[place]int64{}
	for _, c := range checkpoints {
		if c.Next > 0 {
			at := place{c.Aggregate, c.Source, c.Partition}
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
func (u *until) Open(ctx context.Context, p runner.Partition) (runner.Session, error) {
	s, err := u.Sink.Open(ctx, p)
	if err != nil {
		return nil, err
	}
	at := place{p.Aggregate, p.Source, p.Number}
	u.mu.Lock()
	end := u.mu.ends[at]
	u.mu.Unlock()
	if c, _ := s.Checkpoint(); end > 0 && c.Next >= end { // the last batch was committed, but its answer was lost
		u.advance(at, 0, true)
	}
	return &untilSession{Session: s, until: u, at: at, end: end}, nil
}

type untilSession struct {
	runner.Session
	until *until
	at    place
	end   int64
}

// Apply implements runner.Session. It applies the part of the batch before the end.
func (s *untilSession) Apply(ctx context.Context, b *runner.Batch) error {
	if b.From.Next >= s.end {
		return nil // if it were held, it would take the memory of partitions that are behind
	}
	part := *b
	if b.To.Next > s.end {
		part.To.Next = s.end
		if i := slices.IndexFunc(b.Events, func(e event.Recorded) bool { return e.Offset >= s.end }); i >= 0 {
			part.Events = b.Events[:i]
		}
		if i := slices.IndexFunc(b.Outcomes, func(o event.Outcome) bool { return o.Offset >= s.end }); i >= 0 {
			part.Outcomes = b.Outcomes[:i]
		}
		part.Park = slices.DeleteFunc(slices.Clone(b.Park), func(p runner.DeadLetter) bool { return p.Offset >= s.end })
	}
	if err := s.Session.Apply(ctx, &part); err != nil {
		return err
	}
	s.until.advance(s.at, part.To.Next-part.From.Next, part.To.Next == s.end)
	return nil
}

func (u *until) advance(at place, by int64, reached bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.done += by
	if u.progress != nil {
		u.progress(u.mu.done, u.mu.total)
	}
	if _, left := u.mu.left[at]; left && reached {
		if delete(u.mu.left, at); len(u.mu.left) == 0 {
			u.reached()
		}
	}
}
