package processor

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// causedRefusal is a command that was refused, and that an event or another service has caused. Its outcome is
// in the log, but usually no caller waits for it. So it is logged and counted once it is committed.
type causedRefusal struct {
	aggregate, code string
	// isFromOtherProgram is true if the log line is subject to a logLimiter.
	isFromOtherProgram bool
	// attrs are the attributes of the log line.
	attrs []any
}

// causedRefusalOf returns the log attributes for a command. It returns false if the command was accepted, or if a
// caller waits for it. isPersonal is true if the command's log has personal fields.
func causedRefusalOf(
	cmd *wire.Command, from *sender, outcome *wire.Outcome, isPersonal bool,
) (causedRefusal, bool) {
	isCaused := cmd.CausationID != "" || from.isOtherProgram(cmd)
	if outcome.Kind == event.Accepted || !isCaused {
		return causedRefusal{}, false
	}

	// Deadlines are read from a list. Whenever the list lags behind the log, a command can be sent for an old deadline.
	if outcome.Kind == event.Conflict && outcome.Code == wire.CodeNotDue {
		return causedRefusal{}, false
	}

	// A deadline waits for the end of a legal hold, and loses nothing.
	if cmd.Deadline != "" && outcome.Code == wire.CodeLegalHold {
		return causedRefusal{}, false
	}

	message := outcome.Explanation()
	if isPersonal && outcome.HasApplicationText() { // The field errors of a handler are likely to quote values.
		message = outcome.Message
	}

	return causedRefusal{
		aggregate:          outcome.Address().Log(),
		code:               outcome.Code,
		isFromOtherProgram: from.isOtherProgram(cmd),
		attrs: []any{
			"aggregate", outcome.Aggregate,
			"stream", string(outcome.Address().Key()),
			"command", cmd.Type,
			"commandId", outcome.CommandID,
			"principal", outcome.Principal,
			"causationId", cmd.CausationID,
			"outcome", outcome.Kind.String(),
			"code", outcome.Code,
			"message", message,
			"deadLettered", outcome.DeadLettered || (outcome.Reactor != "" && isRejectedByHandler(outcome)),
		},
	}, true
}

// reportCausedRefusals logs each refusal, and calls Hooks.CausedRefused for it.
func (w *worker) reportCausedRefusals(refusals []causedRefusal) {
	for i := range refusals {
		w.logRefusal(&refusals[i], time.Now())
		if hook := w.p.cfg.Hooks.CausedRefused; hook != nil {
			hook(refusals[i].aggregate, refusals[i].code)
		}
	}
}

// logRefusal logs a refusal. A misconfigured program has all its commands refused for the same reason, so only
// some of them are logged. The next line then has the number of omitted lines.
func (w *worker) logRefusal(refusal *causedRefusal, now time.Time) {
	attrs := refusal.attrs
	if refusal.isFromOtherProgram {
		omitted, isAllowed := w.refusalLines.allow(refusal.aggregate+"/"+refusal.code, now)
		if !isAllowed {
			return
		}
		if omitted > 0 {
			attrs = append(attrs, "omittedBefore", omitted)
		}
	}

	w.log.Warn("a command that an event or another service caused was refused", attrs...)
}
