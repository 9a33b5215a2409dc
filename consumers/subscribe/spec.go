// Package subscribe calls a program's functions for events: to send mails, to call webhooks and foreign APIs.
//
// A subscriber gets every event at least once, in the order of its stream; different streams at the same time. It uses
// what read models use, so its progress, parked events and metrics are theirs. If events
// should cause commands, use a reactor, which is exactly once.
package subscribe

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Spec specifies a subscriber.
type Spec struct {
	// Name is that of the subscriber: lower case letters, digits and underscores. If it changes, it is another one.
	Name string
	// FromStart makes a subscriber that has never run start with the first event of the log. By default, it gets what
	// happens from then on.
	FromStart bool
	// Timeout limits each call of a function; default 30 s. Then its context ends, and the call counts as failed. If
	// the function does not return within a few more seconds, it is left behind, and its stream is parked.
	Timeout time.Duration
	// On are the functions for event types. Events of other types are ignored.
	On []Handler
}

// Handler is the function for events of one type. Create it with On.
type Handler struct {
	// Event is the event's type, such as "ticket.v1.Opened".
	Event string
	// Call calls the function with an event of this type.
	Call func(context.Context, *event.Recorded) error
}

// On returns a Handler that calls f for every event with the body E. E must be the current type of the event, because
// old ones are upcast.
//
// If f fails, it is called again after a pause, until it succeeds; meanwhile, the other events of the partition wait.
// An event that can never be handled must go to the dead-letter queue (DeadLetter). f can be called more than once for
// an event, for example when the process is killed, so pass on something by which the receiver recognises a repetition,
// such as e.ID(). ctx ends after Spec.Timeout, and when the process must stop. To read states, lists and queries, f
// gets the App from cqrsflow.FromContext; with ctx, it acts in the event's tenant.
func On[E proto.Message](f func(ctx context.Context, e *event.Recorded, body E) error) Handler {
	if f == nil {
		return Handler{Event: schemas.NameOf[E]()} // reported when the program starts
	}

	return Handler{
		Event: schemas.NameOf[E](),
		Call:  func(ctx context.Context, e *event.Recorded) error { return f(ctx, e, e.Body.(E)) },
	}
}

// DeadLetter returns an error that parks the event and the later events of its stream in the dead-letter queue,
// so that others need not wait for them.
// `cqrsflow dead-letters` lists them, and retries or drops them.
func DeadLetter(err error) error { return &DeadLetterError{err} }

// DeadLetterError is the error of DeadLetter.
type DeadLetterError struct{ Err error }

func (r *DeadLetterError) Error() string { return r.Err.Error() }

// Unwrap returns the reason.
func (r *DeadLetterError) Unwrap() error { return r.Err }
