package runner_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// memorySink is an in-memory sink that fulfills the Sink contract: it compares and sets checkpoints, and stores dead
// letters in the same step.
type memorySink struct {
	mu struct {
		sync.Mutex
		partitions map[string]*partitionState
		applied    map[event.StreamID][]event.Version
		outcomes   int
		closedUse  int // calls of closed sessions
		sessions   int // open sessions
	}
	// before, if set, is called with every batch before it is applied, without the lock.
	before func(ctx context.Context, b *readmodel.Batch) error
	onOpen func(p readmodel.Partition) error
	// onDeadLetters, if set, is called before dead letters are read. Its error is returned by DeadLetters.
	onDeadLetters func() error
	// after, if set, is called after a batch was applied. Its error is returned by Apply.
	after func() error
}

// partitionState is the stored state of one partition.
type partitionState struct {
	checkpoint  readmodel.Checkpoint
	found       bool
	deadLetters map[int64]readmodel.DeadLetter
}

func newMemorySink() *memorySink {
	m := &memorySink{}
	m.mu.partitions = map[string]*partitionState{}
	m.mu.applied = map[event.StreamID][]event.Version{}
	return m
}

func (m *memorySink) at(p readmodel.Partition) *partitionState {
	s := m.mu.partitions[p.String()]
	if s == nil {
		s = &partitionState{deadLetters: map[int64]readmodel.DeadLetter{}}
		m.mu.partitions[p.String()] = s
	}

	return s
}

func (m *memorySink) Open(ctx context.Context, p readmodel.Partition) (runner.Session, error) {
	if m.onOpen != nil {
		if err := m.onOpen(p); err != nil {
			return nil, err
		}
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.sessions++
	s := m.at(p)
	return &memorySession{m: m, p: p, checkpoint: s.checkpoint, found: s.found}, nil
}

type memorySession struct {
	m          *memorySink
	p          readmodel.Partition
	checkpoint readmodel.Checkpoint
	found      bool
	closed     bool
}

func (s *memorySession) Checkpoint() (readmodel.Checkpoint, bool) { return s.checkpoint, s.found }

func (s *memorySession) DeadLetters(context.Context) ([]readmodel.DeadLetter, error) {
	if s.m.onDeadLetters != nil {
		if err := s.m.onDeadLetters(); err != nil {
			return nil, err
		}
	}

	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	var out []readmodel.DeadLetter
	for _, p := range s.m.at(s.p).deadLetters {
		out = append(out, p)
	}

	slices.SortFunc(out, func(a, b readmodel.DeadLetter) int { return cmp.Compare(a.Offset, b.Offset) })
	return out, nil
}

func (s *memorySession) Apply(ctx context.Context, b *readmodel.Batch) error {
	if s.m.before != nil {
		if err := s.m.before(ctx, b); err != nil {
			return err
		}
	}

	return s.store(b)
}

func (s *memorySession) store(b *readmodel.Batch) error {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	if s.closed {
		s.m.mu.closedUse++
	}

	st := s.m.at(s.p)
	if st.found && (st.checkpoint.Next != b.From.Next || st.checkpoint.CommandOffset != b.From.CommandOffset) {
		return fmt.Errorf("%w: checkpoint is %d, not %d", wire.ErrFenced, st.checkpoint.Next, b.From.Next)
	}

	for _, o := range b.RemoveDeadLetters {
		if _, ok := st.deadLetters[o]; !ok {
			return fmt.Errorf("%w: pointer %d is gone", wire.ErrFenced, o)
		}
	}

	next := map[event.StreamID][]event.Version{}
	for _, e := range b.Events {
		versions, ok := next[e.Stream]
		if !ok {
			versions = s.m.mu.applied[e.Stream]
		}

		var last event.Version
		if n := len(versions); n > 0 {
			last = versions[n-1]
		}
		if e.Version != last+1 && !b.Gaps[e.Key()] {
			return fmt.Errorf("%w: stream %s has version %d after %v", event.ErrCorrupt, e.Stream, e.Version, versions)
		}

		next[e.Stream] = append(versions, e.Version)
	}

	maps.Copy(s.m.mu.applied, next)
	s.m.mu.outcomes += len(b.Outcomes)
	for _, o := range b.RemoveDeadLetters {
		delete(st.deadLetters, o)
	}

	for _, p := range b.AddDeadLetters {
		if known, exists := st.deadLetters[p.Offset]; b.IsRetry && (!exists || known.Dropped) {
			continue
		}

		st.deadLetters[p.Offset] = p
	}

	st.checkpoint, st.found = b.To, true
	if s.m.after != nil {
		return s.m.after()
	}

	return nil
}

func (s *memorySession) Close() error {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	if !s.closed {
		s.m.mu.sessions--
	}

	s.closed = true
	return nil
}

func (m *memorySink) versions(stream event.StreamID) []event.Version {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.mu.applied[stream])
}

// count returns the number of applied events.
func (m *memorySink) count() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for _, v := range m.mu.applied {
		n += len(v)
	}

	return n
}

// deadLetters returns the dead letters of a partition, sorted by offset.
func (m *memorySink) deadLetters(p string) []readmodel.DeadLetter {
	m.mu.Lock()
	defer m.mu.Unlock()
	st := m.mu.partitions[p]
	if st == nil {
		return nil
	}

	var out []readmodel.DeadLetter
	for _, q := range st.deadLetters {
		out = append(out, q)
	}

	slices.SortFunc(out, func(a, b readmodel.DeadLetter) int { return cmp.Compare(a.Offset, b.Offset) })
	return out
}

// edit changes the stored state of a partition, as an operator or another owner would.
func (m *memorySink) edit(p string, f func(*partitionState)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f(m.mu.partitions[p])
}
