package processor

import (
	"errors"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/usercode"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// The results for a command that names a variant.
const (
	variantUsed     = "used"
	variantUnsigned = "unsigned" // no signature covers the command's variant header
	variantUnknown  = "unknown"  // the header is not a wire.Assignment, or the variant is not registered
	variantFailed   = "failed"   // the variant panicked, timed out, or returned an error other than a rejection
)

// decideWithVariant calls commandHandler.decide with the variant that the command's header names. The header is used
// only if the command is signed, or if no keys are configured. Otherwise, or if the variant fails, the default variant
// decides, so an experiment never makes a command fail. The method sets att.recordedVariant, which stays empty if the
// header was not used.
func (h *commandHandler) decideWithVariant(part *partition, att *attempt) (err error) {
	defaultVariant, _ := att.target.typ.Variant("")
	att.variant = defaultVariant
	if att.cmd.Variant == "" {
		return h.decide(part, att)
	}

	selected, result := h.selectVariant(att.target.typ, att.cmd)
	if result == variantUsed {
		att.recordedVariant = att.cmd.Variant
	}

	if selected.Name != defaultVariant.Name {
		att.variant = selected
		att.trial = selected.Name
		err = h.decide(part, att)
		rejection, rejected := errors.AsType[*event.Rejection](err)
		if rejected && slices.Contains(trialFailures, rejection.Code) {
			att.variant = defaultVariant
			att.trial = ""
			att.recordedVariant = ""
			result = variantFailed
		}
	}

	if att.trial == "" {
		err = h.decide(part, att)
	}
	if h.reportVariant != nil {
		h.reportVariant(part, result)
	}

	return err
}

// trialFailures are the codes that can indicate a bug in a variant. The default variant then decides the command.
var trialFailures = []string{wire.CodeInternal, wire.CodeOutsideBoundary, wire.CodeOutsideKey}

// selectVariant returns the variant that a command names. If its header is not signed, or the variant is unknown, it
// returns the default.
func (h *commandHandler) selectVariant(typ *aggregates.Type, cmd *wire.Command) (v aggregates.Variant, result string) {
	defaultVariant, _ := typ.Variant("")
	if h.isSigned == nil || !h.isSigned(cmd) {
		return defaultVariant, variantUnsigned
	}

	if assignment, ok := wire.ParseAssignment(cmd.Variant); ok {
		if named, ok := typ.Variant(assignment.Variant); ok {
			return named, variantUsed
		}
	}

	return defaultVariant, variantUnknown
}

// trials runs variants other than the default, which may have unknown bugs. A variant that never returned would keep
// the worker from serving all of its partitions, even after a restart, because the command would be decided again.
type trials struct {
	// timeout is the time limit for one decision.
	timeout time.Duration
	// stuck is called when a decision exceeds the timeout.
	stuck func(aggregate, variant string, c *wire.Command)
	// running holds the variants that timed out and have not returned, by aggregate type and name. Such a variant is
	// not used until it returns.
	running map[[2]string]<-chan error
}

// errStuck reports that a variant did not return in time.
var errStuck = errors.New("the variant does not return")

// decide calls runVariant in a separate goroutine, and returns its results. If runVariant panics, decide panics with
// the error of usercode.Go. It returns errStuck if runVariant exceeds the timeout, or if an earlier call of the same
// variant is still running.
func (t *trials) decide(cmd *wire.Command, variant string, runVariant func() ([]any, error)) ([]any, error) {
	key := [2]string{cmd.Aggregate, variant}
	if finished, ok := t.running[key]; ok {
		select {
		case <-finished: // the earlier call has returned, so the variant was only slow
			delete(t.running, key)
		default:
			return nil, errStuck
		}
	}

	var events []any
	done := usercode.Go(func() (err error) {
		events, err = runVariant()
		return err
	})

	timer := time.NewTimer(t.timeout)
	defer timer.Stop()
	select {
	case err := <-done:
		if usercode.IsPanic(err) {
			panic(err)
		}

		return events, err
	case <-timer.C:
		if t.running == nil {
			t.running = map[[2]string]<-chan error{}
		}

		t.running[key] = done
		if t.stuck != nil {
			t.stuck(cmd.Aggregate, variant, cmd)
		}

		return nil, errStuck
	}
}
