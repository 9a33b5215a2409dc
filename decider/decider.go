// Package decider defines aggregates: a state, a handler for each command, which decides, and a handler for each event,
// which changes the state. Commands, events and the state are protobuf messages, and each is named once, by the type of
// its handler:
//
//	var Aggregate = decider.New[*ticketv1.State]("ticket",
//		decider.Handle(open), decider.Handle(close),
//		decider.Apply(opened), decider.Apply(closed))
//
//	func open(c decider.Command, s *ticketv1.State, cmd *ticketv1.Open) (decider.Events, error) {
//		if c.Version > 0 {
//			return nil, event.Reject("ticket_exists", "ticket %s already exists", c.Stream)
//		}
//		return decider.Events{&ticketv1.Opened{Subject: cmd.Subject}}, nil
//	}
//
//	func opened(s *ticketv1.State, e *ticketv1.Opened) { s.Subject = e.Subject }
//
// Handlers are pure: no clock, no randomness, no I/O. Time and identifiers come with the [Command]. Package decidertest
// tests them without a server, and checks that. The pattern is Jérémie Chassaing's "Functional Event Sourcing Decider".
//
// A rule over several streams is a [Transaction], or a [Unique] field, in a consistency [Boundary].
package decider

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Command is the metadata of a command. A handler receives it together with the state and the command's message. It
// provides the values that a pure function cannot obtain by itself, such as the current time.
type Command struct {
	// ID is the command's idempotency key. It stays the same when a client repeats the command.
	ID string
	// Tenant is the tenant that the stream belongs to. It is empty in an application without tenants, and for a
	// [Shared] aggregate.
	Tenant string
	// Aggregate is the name of the aggregate type, such as "ticket".
	Aggregate string
	// Stream is the ID of the stream that the command was sent to.
	Stream event.StreamID
	// Version is the number of events in the stream before this command. It is 0 if the stream does not exist yet.
	Version event.Version
	// Time is when the action happened in the real world. It equals RecordedTime unless the sender has set a time. A
	// reactor's command has the time of the event that caused it, which may be long ago.
	Time time.Time
	// RecordedTime is when the command is decided. Use it instead of time.Now. It never decreases within a stream.
	RecordedTime time.Time
	// Principal is the verified sender, such as "user:u-1" or "service:react". It is empty for an anonymous sender.
	Principal string
}

// Events are the events that a command causes, in order. None means that there is nothing to do, which is a success.
type Events = []proto.Message

// Aggregate is an aggregate type whose state is the message S. It is immutable and safe for concurrent use.
type Aggregate[S proto.Message] struct {
	name string
	// layers are the options of New and of each With.
	layers [][]Option
	typeHolder
}

// typeHolder gives the engines access to the aggregate's type. The alias keeps the embedded field unexported.
type typeHolder = aggregates.Holder

// New returns an aggregate type. name is in the singular, such as "ticket": up to 41 lower-case letters, digits and
// dashes. Its topics are named after it, so it never changes. A stream without events has the empty message as its
// state.
//
// New does not fail, so that it can initialize a package variable. A mistake in the options is reported by whatever
// gets the aggregate: cqrsflow.New, cli.Main or decidertest.
func New[S proto.Message](name string, options ...Option) *Aggregate[S] {
	return (&Aggregate[S]{name: name}).With(options...)
}

// With returns a copy of the aggregate with more options. A handler replaces an earlier one of the same message.
func (a *Aggregate[S]) With(options ...Option) *Aggregate[S] {
	b := &Aggregate[S]{name: a.name, layers: append(slices.Clip(a.layers), options)}
	var state S
	b.typeHolder = aggregates.NewHolder(build(a.name, state, b.layers))
	return b
}

// Name returns the name that was passed to [New].
func (a *Aggregate[S]) Name() string { return a.name }

// Err returns nil if the aggregate's options are valid. Otherwise the error wraps [event.ErrConfig] and describes each
// mistake. Applications rarely call Err, because every function that accepts an aggregate reports the same error.
func (a *Aggregate[S]) Err() error {
	_, err := aggregates.TypeOf(a)
	return err
}

// Decide calls the handler of a command, that of the default variant. It does not check the rules of the command's
// schema. The error is the handler's, or wraps event.ErrUnknownType if the command or one of the resulting events has
// no handler.
func (a *Aggregate[S]) Decide(c Command, state S, command proto.Message) (Events, error) {
	typ, err := aggregates.TypeOf(a)
	if err != nil {
		return nil, err
	}

	decided, err := typ.Decide(aggregates.Metadata(c).Command(), command, state)
	var events Events
	for _, e := range decided {
		m, _ := e.(proto.Message)
		if m == nil || !slices.Contains(typ.Appended, schemas.Name(m)) {
			return nil, aggregates.Unhandled(e)
		}

		events = append(events, m)
	}

	return events, err
}

// Fold returns the state after events, oldest first; without any, the empty state. It panics like [Aggregate.Evolve].
func (a *Aggregate[S]) Fold(events ...proto.Message) S {
	return a.Evolve(aggregates.MustTypeOf(a).Initial().(S), events...)
}

// Evolve returns the state after further events, and does not modify its arguments. It panics if the aggregate is
// invalid or an event has no handler.
func (a *Aggregate[S]) Evolve(state S, events ...proto.Message) S {
	t := aggregates.MustTypeOf(a)
	next := t.Funcs.Copy(state)
	for _, e := range events {
		next = t.Update(next, e)
	}

	return next.(S)
}
