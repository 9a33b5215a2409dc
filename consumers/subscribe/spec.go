// Package subscribe defines subscribers: functions that are called for events, for example to send mail or to call
// webhooks and external APIs. Pass a [Spec] to cqrsflow.Subscriber.
//
// A subscriber receives every event at least once. The events of one stream arrive in order, and different streams are
// handled concurrently. Subscribers run on the same engine as projections, so their progress, dead letters and metrics
// appear in the same places. If events should cause commands, use a reactor, which sends each command exactly once.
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
	// Name identifies the subscriber: lower case letters, digits and underscores. If you change the name, the
	// subscriber starts as if it had never run.
	Name string
	// FromStart makes a subscriber that has never run start with the first event of the log. By default, it receives
	// only new events.
	FromStart bool
	// Timeout limits each call of a handler. The default is 30 s. After the timeout, the call's context ends and the
	// call counts as failed. If the handler does not return within a few more seconds, the call is abandoned and its
	// stream is dead-lettered.
	Timeout time.Duration
	// On contains the handlers for event types. Events of other types are ignored.
	On []Handler
}

// Handler is the function for events of one type. Create it with [On].
type Handler struct {
	// Event is the event's type, such as "ticket.v1.Opened".
	Event string
	// Call calls the function with an event of this type.
	Call func(context.Context, *event.Recorded) error
}

// On returns a Handler that calls f for every event with a body of type E. E must be the current type of the event,
// because old types are upcast.
//
// If f fails, it is called again after a pause, until it succeeds. Meanwhile, the other events of the partition wait.
// If an event can never be handled, f must call [DeadLetter] and return the result.
//
// f can be called more than once for an event, for example after the process was killed. Give the receiving system an
// idempotency key, such as e.Address().Origin(e.Version), which is unique across aggregate types and tenants.
//
// ctx ends after [Spec].Timeout, and when the process stops. To read states and lists or to run queries, get the App
// from cqrsflow.FromContext. Calls with ctx run in the event's tenant.
func On[E proto.Message](f func(ctx context.Context, e *event.Recorded, body E) error) Handler {
	if f == nil {
		return Handler{Event: schemas.NameOf[E]()} // reported when the application starts
	}

	return Handler{
		Event: schemas.NameOf[E](),
		Call:  func(ctx context.Context, e *event.Recorded) error { return f(ctx, e, e.Body.(E)) },
	}
}

// DeadLetter returns an error that sends the event and the later events of its stream to the dead-letter queue, so that
// other streams need not wait for them. `cqrsflow dead-letters` lists, retries and drops dead letters.
func DeadLetter(err error) error { return &DeadLetterError{err} }

// DeadLetterError is the error that [DeadLetter] returns. Err is the reason.
type DeadLetterError struct{ Err error }

// Error returns the text of the reason.
func (e *DeadLetterError) Error() string { return e.Err.Error() }

// Unwrap returns the reason.
func (e *DeadLetterError) Unwrap() error { return e.Err }
