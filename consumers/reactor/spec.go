package reactor

import (
	"iter"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Spec specifies a reactor.
type Spec struct {
	// Name is Config.Name.
	Name string
	// First is where the reactor starts in a system in which it has never run, unless the setting react.from is set.
	// Start reacts to everything that has ever happened, End only to what happens from then on. If it is empty, the
	// reactor refuses to start until the setting is set.
	First From
	// MaxReactions limits how many reactions may follow each other from one command, which ends a loop. 0 is the
	// default.
	MaxReactions int
	// On are the reactions. If several are for the same event, it causes the commands of all of them, in this order.
	// The commands' IDs depend on the order, so add new reactions at the end.
	On []Handler
}

// Handler determines which commands events of one type cause. Create it with On or OnEach.
type Handler struct {
	// Event and Command are the types of the event and of the command, such as "ticket.v1.Opened".
	Event, Command string
	react          func(*event.Recorded) iter.Seq2[event.StreamID, proto.Message]
}

// On returns a Handler that sends a command C for every event with the body E. react returns the command and its
// stream; if the stream ID is empty, nothing is sent. The aggregate type follows from the command's type. E must be
// the current type of the event, because old ones are upcast. react must be a pure function of the event, as it may
// be called again for the same one. If it panics, the event and the later events of its stream are parked.
//
// The command may be a transaction. It stays in the event's tenant, and its Time is that of the event. Nobody waits for
// its outcome. If the sender needs to know about a refusal, the command's aggregate should not reject the command, but
// record the refusal as an event.
func On[E, C proto.Message](react func(e *event.Recorded, body E) (event.StreamID, C)) Handler {
	if react == nil {
		return OnEach[E, C](nil)
	}

	return OnEach(func(e *event.Recorded, body E) iter.Seq2[event.StreamID, C] {
		return func(yield func(event.StreamID, C) bool) {
			if stream, command := react(e, body); stream != "" {
				yield(stream, command)
			}
		}
	})
}

// OnEach is like On, but for an event that causes several commands, such as one for each line of an order. The
// commands' IDs depend on their order, too.
func OnEach[E, C proto.Message](react func(e *event.Recorded, body E) iter.Seq2[event.StreamID, C]) Handler {
	if react == nil {
		return Handler{Event: schemas.NameOf[E](), Command: schemas.NameOf[C]()} // reported when the program starts
	}

	return Handler{
		Event: schemas.NameOf[E](), Command: schemas.NameOf[C](),
		react: func(e *event.Recorded) iter.Seq2[event.StreamID, proto.Message] {
			return func(yield func(event.StreamID, proto.Message) bool) {
				for stream, command := range react(e, e.Body.(E)) {
					if !yield(stream, command) {
						return
					}
				}
			}
		},
	}
}

// Caused is a command that an event causes.
type Caused struct {
	Stream event.StreamID
	Body   proto.Message
}

// Causes returns the commands, in order, that an event of a stream with this body causes. It is meant for tests.
func (s Spec) Causes(stream event.StreamID, body proto.Message) []Caused {
	return s.React(&event.Recorded{Envelope: event.Envelope{Stream: stream, Type: schemas.Name(body)}, Body: body})
}

// React returns the commands, in order, that a recorded event causes.
func (s Spec) React(e *event.Recorded) (out []Caused) {
	body, ok := e.Body.(proto.Message)
	if !ok {
		return nil
	}

	name := schemas.Name(body)
	for _, h := range s.On {
		if h.Event != name {
			continue
		}

		for stream, command := range h.react(e) {
			out = append(out, Caused{stream, command})
		}
	}

	return out
}

// From is where a reactor starts that has never run.
type From string

// The values of From.
const (
	Unspecified From = ""      // the default: the reactor does not start
	Start       From = "start" // it reacts to everything that has ever happened
	End         From = "end"   // it reacts only to what happens from now on
)

// HasFunc reports whether the handler was made by [On] or [OnEach] with a function. A program with any other does not
// start.
func (h Handler) HasFunc() bool { return h.react != nil }
