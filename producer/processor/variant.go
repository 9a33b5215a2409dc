package processor

import (
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/producer"
)

// The results for a command that names a variant.
const (
	variantUsed     = "used"
	variantUnsigned = "unsigned" // no signature covers it
	variantUnknown  = "unknown"  // it is not an assignment, or its variant is not registered
	variantFailed   = "failed"   // it panicked, returned an error that is not a rejection, or did not return
)

// choose decides the command with the variant in its header. The header counts if the command is signed, or if there
// are no keys. Otherwise, and if the variant fails, the default decides, so an experiment never makes a command fail.
// used is the assignment to record in the events and the outcome; empty for the default.
func (s *step) choose(p *partition, c *event.Command, body any, l *loaded) (next *loaded, events []event.Envelope, used string, err error) {
	def, _ := p.typ.Variant("")
	if c.Variant == "" {
		next, events, err = s.run(p, c, def, "", "", body, l)
		return next, events, "", err
	}
	v, result := s.variant(p, c)
	if result == variantUsed {
		used = c.Variant
	}
	if v.Name != def.Name {
		next, events, err = s.run(p, c, v, used, v.Name, body, l)
		if r, ok := errors.AsType[*event.Rejection](err); ok && r.Code == producer.CodeInternal {
			v, used, result = def, "", variantFailed
		}
	}
	if v.Name == def.Name {
		next, events, err = s.run(p, c, def, used, "", body, l)
	}
	if s.assigned != nil {
		s.assigned(p, result)
	}
	return next, events, used, err
}

// variant returns the variant that a command names. If its header is not signed, or the variant is unknown, it returns
// the default.
func (s *step) variant(p *partition, c *event.Command) (v aggregates.Variant, result string) {
	def, _ := p.typ.Variant("")
	if s.signed == nil || !s.signed(c) {
		return def, variantUnsigned
	}
	if a, ok := event.ParseAssignment(c.Variant); ok {
		if named, ok := p.typ.Variant(a.Variant); ok {
			return named, variantUsed
		}
	}
	return def, variantUnknown
}

// trials runs variants other than the default, which may have unknown bugs. A variant that never returned would keep
// the worker from serving all of its partitions, even after a restart, because the command would be decided again.
type trials struct {
	// patience is the time limit for one decision.
	patience time.Duration
	// stuck is called when a decision exceeds it.
	stuck func(aggregate, variant string, c *event.Command)
	// left are the variants that have not returned, by aggregate type and name. They are not used until they do.
	left map[[2]string]<-chan answer
}

// answer is the result of a decision.
type answer struct {
	events []any
	err    error
	panic  *trialPanic
}

// trialPanic carries a panic and its stack to the goroutine that called decide.
type trialPanic struct {
	reason any
	stack  []byte
}

// errStuck reports that a variant did not return in time.
var errStuck = errors.New("the variant does not return")

// decide is like Deciding.Decide, including its panics, but returns errStuck if that takes too long.
func (t *trials) decide(aggregate string, v aggregates.Variant, c event.Command, body, state any) ([]any, error) {
	key := [2]string{aggregate, v.Name}
	if left, ok := t.left[key]; ok {
		select {
		case <-left: // it was only slow
			delete(t.left, key)
		default:
			return nil, errStuck
		}
	}
	done := make(chan answer, 1)
	go func() {
		a := answer{err: fmt.Errorf("the variant %s ended its goroutine", v.Name)}
		defer func() {
			if reason := recover(); reason != nil {
				a.panic = &trialPanic{reason, debug.Stack()}
			}
			done <- a
		}()
		a.events, a.err = v.Decide(c, body, state)
	}()
	timer := time.NewTimer(t.patience)
	defer timer.Stop()
	select {
	case a := <-done:
		if a.panic != nil {
			panic(*a.panic)
		}
		return a.events, a.err
	case <-timer.C:
		if t.left == nil {
			t.left = map[[2]string]<-chan answer{}
		}
		t.left[key] = done
		if t.stuck != nil {
			t.stuck(aggregate, v.Name, &c)
		}
		return nil, errStuck
	}
}
