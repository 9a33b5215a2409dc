package reactor

import (
	"iter"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/part"
)

// Spec specifies a reactor.
type Spec struct {
	// Name identifies the reactor, such as "purchases". It must never change, because the IDs of its commands and the
	// name of its consumer group depend on it.
	Name string
	// BeginAt is where the reactor begins in a system in which it has never run: consumers.Start or consumers.End.
	// Required.
	//
	// BeginAt applies separately to each aggregate type or boundary, so it also applies when a later release reacts to
	// another one. It does not apply after a recovery of the log.
	BeginAt consumers.InitialPosition
	// MaxReactions limits the length of a chain of reactions that starts with one command, which stops endless loops.
	// The default is 1,000. An event beyond the limit is dead-lettered.
	MaxReactions int
	// AcceptErased passes events whose personal fields have been erased to the handlers, with event.Recorded.Erased
	// set. By default, such an event is dead-lettered. This concerns only events that are handled late or again: see
	// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/personal-data.md.
	//
	// An event that is read again must cause the same commands in the same order, or they are not recognized as
	// repetitions. So set AcceptErased only if the erased fields do not determine which commands are sent.
	AcceptErased bool
	// On contains the handlers. If several handlers have the same event type, an event causes the commands of all of
	// them, in this order. The commands of one type to one stream are numbered, so add new handlers at the end.
	On []Handler
}

// Part adds a reactor to an application. It runs in the process role "react". If the Spec is invalid, the application
// fails to start with an error that wraps [event.ErrConfig].
func Part(spec Spec) (p part.Part) {
	hidden.Set[any](&p, spec)
	return p
}

// Handler turns events of one type into commands. Create it with [Handle] or [OnEach].
type Handler struct {
	// Event and Command are the types of the event and of the command, such as "ticket.v1.Opened".
	Event, Command string
	reaction
}

type reaction = hidden.Value[func(*event.Recorded) iter.Seq2[event.StreamID, proto.Message]]

// Handle returns a Handler that sends a command of type C for every event with a body of type E. E must be the current
// type of the event, because old types are upcast.
//
// The function react returns a stream ID and the command to send to that stream. If the command is nil, nothing is
// sent. The command's type determines the aggregate type. The function must be pure, because it may be called more than
// once for the same event. If the function panics, takes more than 5 s, or returns a command with an empty or invalid
// stream ID, the event and the later events of its stream are dead-lettered.
//
// The command may be a transaction. It is sent in the event's tenant, and has the event's Time. The reactor does not
// wait for the outcome. A rejected command becomes a dead job, which an operator retries or drops. To compensate
// without an operator, let the receiving aggregate record a decider.Refusal instead.
func Handle[E, C proto.Message](react func(e *event.Recorded, body E) (event.StreamID, C)) Handler {
	if react == nil {
		return OnEach[E, C](nil)
	}

	return OnEach(func(e *event.Recorded, body E) iter.Seq2[event.StreamID, C] {
		return func(yield func(event.StreamID, C) bool) {
			if stream, command := react(e, body); command.ProtoReflect().IsValid() {
				yield(stream, command)
			}
		}
	})
}

// OnEach is like [Handle], but for an event that causes several commands, such as one for each line of an order. The
// IDs of several commands to one stream depend on their order.
//
// Each command is decided separately, so some can be accepted while others are rejected. The commands of one handler
// have the same type. For commands of different types, register several handlers for the same event.
func OnEach[E, C proto.Message](react func(e *event.Recorded, body E) iter.Seq2[event.StreamID, C]) Handler {
	if react == nil {
		return Handler{Event: codec.NameOf[E](), Command: codec.NameOf[C]()} // reported when the application starts
	}

	return Handler{
		Event: codec.NameOf[E](), Command: codec.NameOf[C](),
		reaction: hidden.Of(func(e *event.Recorded) iter.Seq2[event.StreamID, proto.Message] {
			return func(yield func(event.StreamID, proto.Message) bool) {
				for stream, command := range react(e, e.Body.(E)) {
					if !yield(stream, command) {
						return
					}
				}
			}
		}),
	}
}

// Caused is a command that an event causes.
type Caused struct {
	Stream event.StreamID
	Body   proto.Message
}

// Causes returns the commands, in order, that an event with this stream and body causes. It is meant for tests.
func (s Spec) Causes(stream event.StreamID, body proto.Message) []Caused {
	return s.React(&event.Recorded{Envelope: event.Envelope{Stream: stream, Type: codec.Name(body)}, Body: body})
}

// React returns the commands, in order, that a recorded event causes.
func (s Spec) React(e *event.Recorded) (out []Caused) {
	body, ok := e.Body.(proto.Message)
	if !ok {
		return nil
	}

	name := codec.Name(body)
	for _, h := range s.On {
		if h.Event != name {
			continue
		}

		for stream, command := range hidden.Get(h)(e) {
			out = append(out, Caused{stream, command})
		}
	}

	return out
}
