package decider

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// CommandInfo describes a command. A handler receives it together with the state and the command's message. It
// provides the values that a pure function cannot obtain by itself, such as the current time.
type CommandInfo struct {
	// ID is the command's idempotency key. It stays the same when a client repeats the command.
	ID string
	// Tenant is the tenant that the stream belongs to. It is empty in an application without tenants, and for a
	// [Shared] aggregate.
	Tenant string
	// Aggregate is the name of the aggregate type, such as "ticket".
	Aggregate string
	// Stream is the ID of the stream that the command was sent to.
	Stream event.StreamID
	// Version is the number of events in the stream before this command. It is 0 if the stream does not exist yet,
	// also after a [Refusal].
	Version event.Version
	// Time is when the action happened in the real world. It equals RecordedTime unless the sender has set a time. A
	// reactor's command has the time of the event that caused it, which may be long ago.
	Time time.Time
	// RecordedTime is when the command is decided. Use it instead of time.Now. It never decreases within a stream.
	RecordedTime time.Time
	// Principal is the verified sender, such as "user:u-1" or "service:react". It is empty for an anonymous sender.
	Principal string
}

// Events are the events that a command causes, in order. A handler returns no events if there is nothing to do. The
// command is then accepted.
type Events = []proto.Message

// Aggregate is an aggregate type whose state is the message S. Create it with [New]. It is immutable and safe for
// concurrent use.
type Aggregate[S proto.Message] struct {
	name string
	// layers contains the options of New, followed by the options of each call of With.
	layers [][]Option
	typeHolder
}

// typeHolder gives the engines access to the aggregate's type. The alias keeps the embedded field unexported.
type typeHolder = aggregates.Holder

// New returns an aggregate type whose state is the message S. The state of a stream without events is the empty
// message.
//
// The name is a singular noun, such as "ticket". It consists of up to 41 lower-case letters, digits and dashes, and
// begins with a letter. The aggregate's Kafka topics are named after it, so the name must never change.
//
// New returns no error, so that it can initialize a package variable. Invalid options are reported by [Aggregate.Err],
// and by the function that receives the aggregate, such as cqrsflow.New, cli.Main or decidertest.Given.
func New[S proto.Message](name string, options ...Option) *Aggregate[S] {
	return (&Aggregate[S]{name: name}).With(options...)
}

// With returns a copy of the aggregate with additional options. A new handler replaces an earlier handler of the same
// message.
func (a *Aggregate[S]) With(options ...Option) *Aggregate[S] {
	extended := &Aggregate[S]{name: a.name, layers: append(slices.Clip(a.layers), options)}
	var state S
	extended.typeHolder = aggregates.NewHolder(build(a.name, state, extended.layers))
	return extended
}

// Name returns the name that was passed to [New].
func (a *Aggregate[S]) Name() string { return a.name }

// Err returns nil if the aggregate's options are valid. Otherwise the error wraps [event.ErrConfig] and describes each
// mistake. Applications rarely call Err, because every function that accepts an aggregate reports the same error.
func (a *Aggregate[S]) Err() error {
	_, err := aggregates.TypeOf(a)
	return err
}

// Decide calls the default variant's handler for a command, and returns the handler's result. Unlike the command
// processor, Decide does not check the validation rules of the command's schema. Like the processor, it rejects a
// command whose events have personal data that an erasure would miss, and removes unknown fields from the events.
//
// If the command or one of the resulting events has no handler, the error wraps [event.ErrUnknownType].
func (a *Aggregate[S]) Decide(c CommandInfo, state S, command proto.Message) (Events, error) {
	typ, err := aggregates.TypeOf(a)
	if err != nil {
		return nil, err
	}

	decided, err := typ.Decide(aggregates.HandlerCommand(c).Command(), command, state)
	var events Events
	for _, e := range decided {
		m, _ := e.(proto.Message)
		if m == nil || !slices.Contains(typ.Appended, codec.Name(m)) {
			return nil, aggregates.Unhandled(e)
		}

		events = append(events, m)
	}

	return events, err
}

// Fold applies events, oldest first, to the empty state and returns the result. It panics if the aggregate is invalid
// or an event has no handler.
func (a *Aggregate[S]) Fold(events ...proto.Message) S {
	initial := aggregates.Unmarked(aggregates.MustTypeOf(a).Initial()).(S)
	return a.Evolve(initial, events...)
}

// Evolve applies events, oldest first, to a copy of state and returns the copy. It does not modify its arguments. It
// panics if the aggregate is invalid or an event has no handler.
func (a *Aggregate[S]) Evolve(state S, events ...proto.Message) S {
	typ := aggregates.MustTypeOf(a)
	next := typ.Funcs.Copy(state)
	for _, e := range events {
		next = typ.Update(next, e)
	}

	return next.(S)
}
