package progress

import "sync"

// Steps shows one bar at a time, for the current step of some work. It is safe for concurrent use.
type Steps struct {
	Display *Display
	mu      sync.Mutex
	step    string
	bar     *Bar
	full    bool
}

// Steps returns Steps on the display.
func (d *Display) Steps() *Steps { return &Steps{Display: d} }

// Show sets how far a step is, and ends the one before. A total of 0 is unknown.
func (s *Steps) Show(step string, done, total int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if step != s.step {
		s.stop()
		s.step, s.bar = step, s.Display.Bar(step, total)
	}

	s.bar.Set(done, total)
	s.full = done == total
}

// End ends the current step, if there is one.
func (s *Steps) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop()
}

func (s *Steps) stop() {
	switch {
	case s.bar != nil && s.full:
		s.bar.Done()
	case s.bar != nil:
		s.bar.Abandon()
	}

	s.step, s.bar = "", nil
}
