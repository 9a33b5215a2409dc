package decider

import (
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Records adds a [Step] that only records an event of type E, and so needs neither a command nor a handler. A
// transaction passes the event itself to [Aggregate.Do]:
//
//	_, err := Concerts.Do(tx, concert, &bookingv1.SeatsReleased{Seats: 2})
//
// The event still needs [Apply], [Ignore] or [Refusal]. Like the command of any step, it must satisfy the validation
// rules of its schema, and is rejected if the stream has been deleted.
//
// If the stream does not exist, the step is rejected with the code "stream_missing", so that a mistyped ID creates no
// stream. For the first event of a stream, add the option [Creates]. In an aggregate with [NoCreationEvent], any event
// can be the first, and so can a [Refusal] in any aggregate.
func Records[E proto.Message](options ...CommandOption) Option {
	return optionFunc(func(d *definition) {
		var e E
		if !d.register("Records", "command", e) {
			return
		}

		d.addCommand(handler{message: e}, append([]CommandOption{Step}, options...))
		step := &d.commands[d.commandIndex(string(nameOf(e)))]
		step.Records = true
		step.decide = d.recordingHandler(step.creates)
	})
}

// Creates marks a step of [Records] whose event is the first of its stream. If the stream already exists, the step is
// rejected with the code "stream_exists".
var Creates CommandOption = commandOptionFunc(func(h *handler) { h.creates = true })

// recordingHandler returns the handler of a step of Records.
func (d *definition) recordingHandler(creates bool) func(c CommandInfo, state, e any) (Events, error) {
	return func(c CommandInfo, _, e any) (Events, error) {
		mayBeFirst := creates || d.typ.NoCreationEvent || d.events[nameOf(e)].refusal
		switch {
		case c.Version > 0 && creates:
			return nil, event.Reject(wire.CodeStreamExists, "the %s %s already exists", d.typ.Name, c.Stream)
		case c.Version == 0 && !mayBeFirst:
			return nil, event.Reject(wire.CodeStreamMissing, "there is no %s %s", d.typ.Name, c.Stream)
		}

		return Events{e.(proto.Message)}, nil
	}
}

// checkRecords verifies the uses of Records and Creates.
func (d *definition) checkRecords() {
	for _, h := range d.commands {
		switch {
		case h.creates && !h.Records:
			d.addMistake("the command %s has the option Creates, which is only for decider.Records: let its handler "+
				"check that CommandInfo.Version is 0", h.Type)
		case h.Records && d.events[nameOf(h.message)].apply == nil:
			d.addMistake("Records needs a current event type, but %s has neither decider.Apply nor decider.Ignore",
				h.Type)
		}
	}
}
