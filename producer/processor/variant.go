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

// decideWithVariant decides the command with the variant in its header, like run. The header counts if the command is
// signed, or if there are no keys. Otherwise, and if the variant fails, the default decides, so an experiment never
// makes a command fail. It sets a.used, the assignment to record in the events and the outcome; empty for the default.
func (s *step) decideWithVariant(p *partition, a *attempt) (err error) {
	def, _ := a.subject.typ.Variant("")
	a.variant = def
	if a.c.Variant == "" {
		return s.run(p, a)
	}

	v, result := s.selectVariant(a.subject.typ, a.c)
	if result == variantUsed {
		a.used = a.c.Variant
	}

	if v.Name != def.Name {
		a.variant, a.trial = v, v.Name
		err = s.run(p, a)
		if r, ok := errors.AsType[*event.Rejection](err); ok &&
			(r.Code == producer.CodeInternal || r.Code == producer.CodeOutsideBoundary) {
			a.variant = def
			a.trial = ""
			a.used = ""
			result = variantFailed
		}
	}

	if a.trial == "" {
		err = s.run(p, a)
	}
	if s.assigned != nil {
		s.assigned(p, result)
	}

	return err
}

// selectVariant returns the variant that a command names. If its header is not signed, or the variant is unknown, it
// returns the default.
func (s *step) selectVariant(t *aggregates.Type, c *event.Command) (v aggregates.Variant, result string) {
	def, _ := t.Variant("")
	if s.signed == nil || !s.signed(c) {
		return def, variantUnsigned
	}

	if a, ok := event.ParseAssignment(c.Variant); ok {
		if named, ok := t.Variant(a.Variant); ok {
			return named, variantUsed
		}
	}

	return def, variantUnknown
}

// trials runs variants other than the default, which may have unknown bugs. A variant that never returned would keep
// the worker from serving all of its partitions, even after a restart, because the command would be decided again.
type trials struct {
	// timeout is the time limit for one decision.
	timeout time.Duration
	// stuck is called when a decision exceeds it.
	stuck func(aggregate, variant string, c *event.Command)
	// running are the variants that have not returned, by aggregate type and name. They are not used until they do.
	running map[[2]string]<-chan trialResult
}

// trialResult is the result of a decision.
type trialResult struct {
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

// decide calls f, in which a variant decides a command, and passes its panics on. It returns errStuck if that takes too
// long.
func (t *trials) decide(c *event.Command, variant string, f func() ([]any, error)) ([]any, error) {
	key := [2]string{c.Aggregate, variant}
	if left, ok := t.running[key]; ok {
		select {
		case <-left: // it was only slow
			delete(t.running, key)
		default:
			return nil, errStuck
		}
	}

	done := make(chan trialResult, 1)
	go func() {
		a := trialResult{err: fmt.Errorf("the variant %s ended its goroutine", variant)}
		defer func() {
			if reason := recover(); reason != nil {
				a.panic = &trialPanic{reason, debug.Stack()}
			}

			done <- a
		}()
		a.events, a.err = f()
	}()
	timer := time.NewTimer(t.timeout)
	defer timer.Stop()
	select {
	case a := <-done:
		if a.panic != nil {
			panic(*a.panic)
		}

		return a.events, a.err
	case <-timer.C:
		if t.running == nil {
			t.running = map[[2]string]<-chan trialResult{}
		}

		t.running[key] = done
		if t.stuck != nil {
			t.stuck(c.Aggregate, variant, c)
		}

		return nil, errStuck
	}
}
