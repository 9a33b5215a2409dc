package processor

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// failure is a panic or an unexpected error of the application's code.
type failure struct {
	err error
	// attempt is nil if the code has failed before the decision: in a replay, or in the check of a permission.
	attempt *attempt
}

// noteFailure remembers why a decision has failed. The failure of a trial does not count, because the default variant
// then decides the command.
func (h *commandHandler) noteFailure(att *attempt, err error) {
	if att.trial == "" {
		h.scratch.failure = failure{err: err, attempt: att}
	}
}

// explainFailure adds the cause of the command's failure to its outcome, if Config.ExplainsFailures is set.
func (h *commandHandler) explainFailure(part *partition, outcome *wire.Outcome) {
	failed := h.scratch.failure
	if !h.explainsFailures || failed.err == nil || outcome.Kind == event.Accepted {
		return
	}

	cause := part.typ.Redact(failed.err).Error()
	if part.typ.Personal {
		cause = withoutPersonalValues(cause, failed.attempt)
	}

	outcome.Message = usercode.Explain(outcome.Message, cause, failed.err)
}

// withoutPersonalValues removes the values that a handler may have put into the text of an error: the personal fields
// of the state, and all texts of the command, whose fields need not be marked. It withholds the whole text if the code
// may have seen other values.
func withoutPersonalValues(text string, att *attempt) string {
	if att == nil || att.transaction {
		return usercode.WithheldCause
	}

	command, isCommandKnown := att.body.(proto.Message)
	state, isStateKnown := att.target.State.(proto.Message)
	if !isCommandKnown || !isStateKnown {
		return usercode.WithheldCause
	}

	var values []string
	for _, leaf := range personal.Leaves(att.cmd.Stream, command) {
		values = append(values, leaf.Text())
	}

	for _, leaf := range personal.Leaves(att.cmd.Stream, command, state) {
		if leaf.Marked && leaf.Value.IsValid() {
			values = append(values, leaf.Text(), leaf.Value.String())
		}
	}

	// Longer values come first, because a value can be part of another.
	slices.SortFunc(values, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	for _, value := range values {
		if value != "" {
			text = strings.ReplaceAll(text, value, "…")
		}
	}

	return text
}
