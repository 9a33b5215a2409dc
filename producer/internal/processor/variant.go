package processor

import (
	"errors"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// A command can get an assignment to a variant in two ways. The HTTP API knows the unit of an experiment, and writes
// the assignment into the command's header. Other senders, such as webhooks and reactors, do not know the unit. So each
// stream keeps the latest assignment of its events (store.Head), and while that experiment is sticky, this assignment
// applies to all commands of the stream, whatever their headers say.
//
// The assignment depends only on the events, so a restore and a follower compute the same value. An experiment with the
// unit "user" is not sticky, because that unit exists for streams that several users share. A transaction gives its
// assignment only to its target, because its other streams can belong to other customers. The unit stays in the store
// and in snapshots after an erasure, as it does in the headers of the events.
//
// If each sender passed the unit on instead, one that forgot it would bias the results without an error. The state's
// owner cannot replace the unit either: not every aggregate has one, an erasure can remove it, and an order from before
// the experiment would change its price.

// Experiments reports the state of the application's experiments. It must be safe for concurrent use.
type Experiments interface {
	// Loaded returns a channel that is closed once the experiments are known. No command is decided before that.
	Loaded() <-chan struct{}
	// IsSticky reports whether the streams of an aggregate type currently keep their assignments to an experiment. It
	// must not block.
	IsSticky(aggregate, experiment string) bool
}

// The results for a command with an assignment.
const (
	variantUsed     = "used"
	variantUnsigned = "unsigned" // no signature covers the command's variant header
	variantUnknown  = "unknown"  // the header is not a wire.Assignment, or the variant is not registered
	variantFailed   = "failed"   // the variant panicked, timed out, or returned an error other than a rejection
)

// decideWithVariant calls commandHandler.decide with the variant that is assigned to the command. If the assignment
// cannot be used, or if a variant fails, the default variant decides, so an experiment never makes a command fail.
// The method sets att.recordedVariant, which stays empty if no assignment was used.
func (h *commandHandler) decideWithVariant(part *partition, att *attempt) error {
	defaultVariant, _ := att.target.typ.Variant("")
	att.variant = defaultVariant
	result := h.selectVariant(att)
	if att.variant.Name != defaultVariant.Name {
		att.trial = att.variant.Name
	}

	err := h.decide(part, att)
	if needed, ok := errors.AsType[*needsTrialError](err); ok {
		att.trial = needed.variant
		err = h.decide(part, att)
	}

	if att.trial != "" && isTrialFailure(err) {
		att.variant = defaultVariant
		att.trial = ""
		att.recordedVariant = ""
		att.onlyDefault = true
		result = variantFailed
		err = h.decide(part, att)
	}

	if result != "" && h.reportVariant != nil {
		h.reportVariant(part, result)
	}

	return err
}

// defaultVariantsOf returns the default variants of the aggregate types of a log.
func defaultVariantsOf(log *aggregates.Type) (defaults wire.DefaultVariants) {
	types := log.Members
	if types == nil {
		types = []*aggregates.Type{log}
	}

	for _, typ := range types {
		variant, _ := typ.Variant("")
		defaults = defaults.With(typ.Name, variant.Name)
	}

	return defaults
}

// trialFailures are the codes that can indicate a bug in a variant. The default variant then decides the command.
var trialFailures = []string{wire.CodeInternal, wire.CodeOutsideBoundary, wire.CodeOutsideKey}

func isTrialFailure(err error) bool {
	rejection, rejected := errors.AsType[*event.Rejection](err)
	return rejected && slices.Contains(trialFailures, rejection.Code)
}

// selectVariant sets att.variant and att.recordedVariant if the command has an assignment that can be used. It returns
// one of the variant constants, or "" if the command has no assignment.
//
// The header is used only if the command is signed, or if no keys are configured. The assignment of a stream needs no
// such check, because it comes from a header that has passed it.
func (h *commandHandler) selectVariant(att *attempt) (result string) {
	assignment := stickyAssignment(h.experiments, att.target)
	if assignment == "" {
		assignment = att.cmd.Variant
		if assignment == "" {
			return ""
		}
		if h.isSigned == nil || !h.isSigned(att.cmd) {
			return variantUnsigned
		}
	}

	variant, ok := assignedVariant(att.target.typ, assignment)
	if !ok {
		return variantUnknown
	}

	att.variant = variant
	att.recordedVariant = assignment
	return variantUsed
}

// stickyAssignment returns the assignment of a stream if it applies to the stream's next command, and otherwise "".
// experiments may be nil.
func stickyAssignment(experiments Experiments, stream *loadedStream) string {
	if experiments == nil || stream.head.Assignment == "" {
		return ""
	}

	assignment, ok := wire.ParseAssignment(stream.head.Assignment)
	if !ok || !experiments.IsSticky(stream.typ.Name, assignment.Experiment) {
		return ""
	}

	return stream.head.Assignment
}

// assignedVariant returns the variant that an assignment names. It reports false if the text is no assignment, or if
// the variant is not registered.
func assignedVariant(typ *aggregates.Type, assignment string) (aggregates.Variant, bool) {
	parsed, ok := wire.ParseAssignment(assignment)
	if !ok {
		return aggregates.Variant{}, false
	}

	return typ.Variant(parsed.Variant)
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
		case <-finished: //nolint:errcheck // Nobody needs the result of the earlier call any more.
			// That call has returned, so the variant was only slow.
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
