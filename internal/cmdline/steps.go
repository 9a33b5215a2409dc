package cmdline

import "sync"

// Steps shows one bar at a time, for the current step of some work. It is safe for concurrent use.
type Steps struct {
	Display *Display

	mu         sync.Mutex // guards the following fields
	step       string     // the name of the current step, or ""
	bar        *Bar       // the bar of the current step, or nil
	isComplete bool       // whether the current step has reached its total
}

// Steps returns a new sequence of steps whose bars appear on the display.
func (d *Display) Steps() *Steps { return &Steps{Display: d} }

// Show sets the progress of a step. A new step ends the previous step. A total of 0 means that the total is unknown.
func (s *Steps) Show(step string, done, total int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if step != s.step {
		s.stop()
		s.step = step
		s.bar = s.Display.Bar(step, total)
	}

	s.bar.Set(done, total)
	s.isComplete = done == total
}

// End ends the current step, if there is one.
func (s *Steps) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop()
}

// stop ends the current bar. The caller must hold s.mu.
func (s *Steps) stop() {
	switch {
	case s.bar != nil && s.isComplete:
		s.bar.Done()
	case s.bar != nil:
		s.bar.Abandon()
	}

	s.step, s.bar = "", nil
}
