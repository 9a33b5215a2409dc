package processor

import (
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// A stream can be unreadable for two reasons. If a newer release has written to it, that release will decide its
// commands, so their senders should repeat them. If it is damaged, it needs an operator.

// isUnreadable reports whether err is caused by the stream's data and not by the store.
func isUnreadable(err error) bool {
	return errors.Is(err, event.ErrUndecodable) || isTooNew(err)
}

// isTooNew reports whether err is caused by an event type, a field or an enum value of a newer release.
func isTooNew(err error) bool { return errors.Is(err, event.ErrUnknownType) }

// rejectUnreadable returns the rejection of a command that needs an unreadable stream, which the subject describes. The
// message omits loadErr, because the sender may not be permitted to read the stream.
func rejectUnreadable(subject string, loadErr error) *event.Rejection {
	if isTooNew(loadErr) {
		return &event.Rejection{
			Code: wire.CodeStreamTooNew,
			Message: subject + " has an event of a newer release than the processor's; repeat the command with the " +
				"same ID, which that release will decide",
		}
	}

	return &event.Rejection{
		Code:    wire.CodeStreamUndecodable,
		Message: subject + " contains an event that cannot be read; the log of the role command has the reason",
	}
}

// logUnreadable logs why a command could not load a stream. Senders repeat such commands, so the lines are limited.
func (h *commandHandler) logUnreadable(stream event.Address, loadErr error) {
	code := rejectUnreadable("", loadErr).Code
	omitted, isAllowed := h.unreadableLines.allow(code, time.Now())
	if !isAllowed {
		return
	}

	log := h.log.With("stream", stream.String(), "code", code, "error", loadErr, "omittedBefore", omitted)
	if isTooNew(loadErr) {
		log.Warn("a stream has an event of a newer release, so its commands must be repeated until that release runs")
		return
	}

	log.Error("a stream cannot be read, so its commands are rejected; run `cqrsflow verify` for the stream, and " +
		"check its upcasters and event handlers")
}
