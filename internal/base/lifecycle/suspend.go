package lifecycle

import (
	"context"
	"sync"
)

// This file stops work while it cannot succeed in this process, and starts it again afterwards. Work that stops
// gives up its partitions and leases, so that other processes can take them over.

// Switch suspends and resumes work. The zero value lets work run. A Switch is safe for concurrent use.
type Switch struct {
	mu     sync.Mutex
	reason error
	// changed is closed when work is next suspended, resumed or restarted. It is nil while nobody waits for that.
	changed chan struct{}
}

// Set suspends work for a reason, or resumes it if the reason is nil. It reports whether work was in the other state
// before. It does not wait for work to end.
func (s *Switch) Set(reason error) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	changed = (reason == nil) != (s.reason == nil)
	s.reason = reason
	if changed {
		s.signal()
	}

	return changed
}

// Restart ends the context of running work, which is then called again. It does not resume suspended work.
func (s *Switch) Restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.signal()
}

// signal wakes all calls of Run. The caller holds mu.
func (s *Switch) signal() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// Reason returns why work is suspended, or nil.
func (s *Switch) Reason() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reason
}

// state returns whether work is suspended, and a channel that is closed when that changes.
func (s *Switch) state() (isSuspended bool, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.changed == nil {
		s.changed = make(chan struct{})
	}

	return s.reason != nil, s.changed
}

// Run calls work with a context that also ends when work is suspended, and calls it again after it has been resumed.
// Run returns the result of the first call that was not interrupted by a suspension, or nil if ctx ends during one.
func (s *Switch) Run(ctx context.Context, work func(context.Context) error) error {
	for {
		isSuspended, changed := s.state()
		if !isSuspended {
			if interrupted, err := runUntil(ctx, changed, work); !interrupted {
				return err
			}

			continue
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// runUntil calls work with a context that also ends when stop is closed, and reports whether stop has ended it.
func runUntil(
	ctx context.Context, stop <-chan struct{}, work func(context.Context) error,
) (interrupted bool, err error) {
	workCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-stop:
			cancel()
		case <-workCtx.Done():
		}
	}()

	err = work(workCtx)
	return workCtx.Err() != nil && ctx.Err() == nil, err
}
