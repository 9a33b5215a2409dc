// Package subscriber defines subscribers: functions that are called for events, for example to send mail or to call
// webhooks and external APIs. Pass a [Spec] to [Part].
//
// A subscriber receives every event at least once. The events of one stream arrive in order, and different streams are
// handled concurrently. If a command follows from an event alone, use a reactor instead.
package subscriber

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/part"
)

// Spec specifies a subscriber.
type Spec struct {
	// Name identifies the subscriber: lower case letters, digits and underscores. The progress is stored under this
	// name, so it must not change (see cqrsflow.Removed).
	Name string
	// BeginAt is where the subscriber begins in a system in which it has never run: consumers.Start or consumers.End.
	// It applies again to each aggregate type or boundary for which the subscriber gets its first handler. Required.
	BeginAt consumers.InitialPosition
	// Timeout limits the time for the handlers of one event. The default is 30 s. After the timeout, their context
	// ends. If a handler still does not return, its event waits until it has returned.
	Timeout time.Duration
	// Concurrency limits the calls in progress in each partition, from 1 to 1,000. With 0, the limit is 16 or, if there
	// is a RetryKey, the larger of 64 and KeyConcurrency.
	Concurrency int

	// RetryFor makes a failing event wait for at most this time, while other streams continue. Set it if the
	// handlers call another system. The pause between two attempts doubles from a second to five minutes. If the last
	// attempt fails, too, the event's stream is dead-lettered. [consumers.Continue] needs RetryFor.
	// The time counts from the moment at which the subscriber has read the event, and waiting events survive restarts.
	//
	// If RetryFor is 0, a failing event is retried until it succeeds, and the subscriber is reported as failing.
	RetryFor time.Duration
	// RetryKey names what the handlers depend on for an event, such as the customer whose webhook they call. A key is
	// failing once three or more events in a row have failed at their first attempts, and these outnumber its recent
	// successes. Until a call succeeds, the key then gets KeyConcurrency first attempts each second, oldest first, and
	// one retry after each pause. Each partition decides that by itself.
	// Events with the same key are not ordered, unless they have the same stream.
	//
	// RetryKey needs RetryFor, and must be a pure function. The result can have any length. Operators see its first 200
	// bytes, so it must not be personal data. Each tenant has separate keys. If RetryKey is nil or returns "", the
	// event has no key, and its stream is retried independently of all others.
	RetryKey func(*event.Recorded) string
	// KeyConcurrency limits the calls in progress for one key in each partition, from 1 to 1,000. The default is 4.
	// It needs RetryKey, and must not exceed a Concurrency that is set. Keep it well below Concurrency if there are
	// several keys, so that an endpoint that hangs leaves room for the others.
	KeyConcurrency int
	// MaxWaiting is the number of waiting events in one partition at which the subscriber stops reading that partition,
	// so that a general outage does not copy the log to PostgreSQL. The default is 100,000. New events of that
	// partition then wait in Kafka, whatever their retry key, and none is lost.
	MaxWaiting int

	// StoresPersonalData declares that the handlers keep personal data in another store. On must then have a handler
	// for decider.Forgotten that removes the data, and the receipt of an erasure is not complete until that handler has
	// succeeded.
	StoresPersonalData bool
	// AcceptErased passes events whose personal fields have been erased to the handlers, with event.Recorded.Erased
	// set. By default, such an event is dead-lettered. This concerns only events that are handled late or again: see
	// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/personal-data.md.
	AcceptErased bool
	// On contains the handlers for event types. Events of other types are ignored.
	On []Handler
}

// Part adds a subscriber to an application. It runs in the process role "project". If the Spec is invalid, the
// application fails to start with an error that wraps [event.ErrConfig].
func Part(spec Spec) (p part.Part) {
	hidden.Set[any](&p, spec)
	return p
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
// If f fails, it is called again after a pause (see [Spec.RetryFor]). If an event can never be handled, f must return
// the result of [consumers.DeadLetter]. Package consumers describes the other errors.
//
// f can be called more than once for an event, for example after the process was killed. Give the receiving system
// e.IdempotencyKey(). Do not derive a key from the version or the position, because a restore can use these again.
//
// ctx ends after [Spec.Timeout], and when the process stops. To read states and lists or to run queries, get the App
// from cqrsflow.FromContext. Calls with ctx run in the event's tenant, and continue its trace. A command that is sent
// with ctx is a consequence of the event, and appends events at most once. If it is rejected, ctx ends, and f must
// return the error (see producer.Client.Do).
func On[E proto.Message](f func(ctx context.Context, e *event.Recorded, body E) error) Handler {
	if f == nil {
		return Handler{Event: codec.NameOf[E]()} // reported when the application starts
	}

	return Handler{
		Event: codec.NameOf[E](),
		Call:  func(ctx context.Context, e *event.Recorded) error { return f(ctx, e, e.Body.(E)) },
	}
}
