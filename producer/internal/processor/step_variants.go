package processor

import (
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// txVariants determines the variants that decide the steps of a transaction. A stream with a sticky assignment keeps
// its variant. The other streams of the target's aggregate type get the variant of the command, and all others their
// default variant.
//
// It copies what it needs from the attempt, because a trial that times out keeps running while the attempt is reused.
type txVariants struct {
	// experiments is nil if no stream keeps its variant.
	experiments Experiments
	// target is the stream of the command, and targetVariant is the name of the command's variant.
	target        *loadedStream
	targetVariant string
	isTrial       bool
	// sticky contains the sticky assignments of the loaded streams other than the target. They are recorded when a
	// stream is loaded, so that its steps and its events agree even if the experiment stops in between.
	sticky map[txStreamID]string
}

// txStreamID identifies a stream within a transaction.
type txStreamID struct {
	aggregate string
	id        event.StreamID
}

// needsTrialError reports that a transaction must be decided again as a trial, because it uses a stream whose variant
// is not the default. The streams of a transaction are not known before it runs.
type needsTrialError struct{ variant string }

func (e *needsTrialError) Error() string { return "the variant " + e.variant + " must run as a trial" }

func (h *commandHandler) newTxVariants(att *attempt) txVariants {
	variants := txVariants{target: att.target, targetVariant: att.variant.Name, isTrial: att.trial != ""}
	if !att.onlyDefault {
		variants.experiments = h.experiments
	}

	return variants
}

// add records the assignment of a stream that the transaction has loaded. The error is a needsTrialError.
func (v *txVariants) add(id event.StreamID, stream *loadedStream) error {
	if stream.id == v.target.id {
		return nil
	}

	assignment := stickyAssignment(v.experiments, stream)
	variant, ok := assignedVariant(stream.typ, assignment)
	if !ok {
		return nil
	}

	if defaultVariant, _ := stream.typ.Variant(""); variant.Name != defaultVariant.Name && !v.isTrial {
		return &needsTrialError{variant: variant.Name}
	}

	if v.sticky == nil {
		v.sticky = map[txStreamID]string{}
	}

	v.sticky[txStreamID{stream.typ.Name, id}] = assignment
	return nil
}

// assignmentOf returns the sticky assignment that add has recorded for a stream, or "".
func (v *txVariants) assignmentOf(typ *aggregates.Type, id event.StreamID) string {
	return v.sticky[txStreamID{typ.Name, id}]
}

// variantOf implements aggregates.Tx.VariantOf.
func (v *txVariants) variantOf(typ *aggregates.Type, id event.StreamID) string {
	if variant, ok := assignedVariant(typ, v.assignmentOf(typ, id)); ok {
		return variant.Name
	}
	if typ.Name == v.target.typ.Name {
		return v.targetVariant
	}

	return ""
}
