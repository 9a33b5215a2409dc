package reactors

import (
	"context"
	"errors"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// errPartlyErased is the reason why single commands are not derived from an event with erased fields.
var errPartlyErased = errors.New("personal fields of the event have been erased after some of its commands were " +
	"sent, so the remaining commands cannot be identified: check their streams, drop the dead letter, and " +
	"publish the commands that are missing")

// decrypt decrypts the personal fields of events, and sets their field Erased.
func (r *Reactor) decrypt(ctx context.Context, events ...*sourceEvent) error {
	envelopes := make([]*event.Envelope, len(events))
	for i, e := range events {
		e.loggedData = e.Data
		envelopes[i] = &e.Envelope
	}

	erased, err := personal.DecryptFor(ctx, r.cfg.Cipher, personal.ForEffects, envelopes...)
	for _, e := range events {
		e.Erased = erased[&e.Envelope]
	}

	return err
}

// checkErased returns an error if the reactor must not react to an event because of its erased fields. isPartial is
// true if only some of the event's commands are to be sent. A reaction can omit commands for empty fields, and the
// remaining commands would then get the IDs of others.
func (r *Reactor) checkErased(e *sourceEvent, isPartial bool) error {
	switch {
	case e.Erased && isPartial:
		return errPartlyErased
	case e.Erased && !r.cfg.AcceptErased:
		return personal.ErrErased
	default:
		return nil
	}
}
