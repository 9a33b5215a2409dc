package decider

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Option is a part of an aggregate's definition, for [New] and [Aggregate.With]. The order of options does not matter.
type Option interface {
	applyToAggregate(*definition)
}

type optionFunc func(*definition)

func (f optionFunc) applyToAggregate(d *definition) { f(d) }

// Handle adds the handler for commands of type C.
//
// To accept the command, the handler returns the events to append. To reject the command, it returns an error from
// [event.Reject]. Any other error, or a panic, rejects the command as an internal error. The handler receives only
// commands that satisfy the validation rules of their schema (protovalidate). It must be pure, and must not modify the
// state or the command.
//
// The command's endpoint is POST /v1/{plural}/{id}/{name}. By default, {name} is the message's name in lower case with
// dashes. If the message's name ends with the aggregate's name, that ending is removed. In the aggregate "order",
// PlaceOrder becomes "place" and AddLine becomes "add-line". The first sentence of the message's comment becomes the
// endpoint's summary in OpenAPI (see cqrsflow.ProtoFiles).
func Handle[S, C proto.Message](
	f func(c CommandInfo, state S, command C) (Events, error),
	options ...CommandOption,
) Option {
	return optionFunc(func(d *definition) {
		var state S
		var command C
		if !d.register("Handle", "command", command) {
			return
		}

		name := string(nameOf(command))
		if !d.requireStateType("the handler of "+name, state) {
			return
		}
		if !d.requireFunc("Handle for "+name, f == nil) {
			return
		}

		d.addCommand(handler{
			message: command,
			decide:  func(c CommandInfo, state, command any) (Events, error) { return f(c, state.(S), command.(C)) },
		}, options)
	})
}

// CommandOption configures one command. Pass it to [Handle], [Transaction] or [Records]. The options are [Internal],
// [Step], [Creates], [Named] and [Example].
type CommandOption interface {
	applyToCommand(*handler)
}

type commandOptionFunc func(*handler)

func (f commandOptionFunc) applyToCommand(h *handler) { f(h) }

// Internal marks a command that only the application can send, for example from reactors, deadlines and Go code. The
// command has no HTTP endpoint, and no policy can permit it to a service key or to an unsigned Kafka record.
var Internal CommandOption = commandOptionFunc(func(h *handler) { h.Public = false })

// Named overrides the name of a command in HTTP paths and on the command line. The name consists of up to 41 lower-case
// letters, digits and dashes, and begins with a letter.
func Named(name string) CommandOption {
	return commandOptionFunc(func(h *handler) { h.Name = name })
}

// Example sets the JSON example of a command, which the API documentation and the console display. By default, the
// example is generated from the schema.
//
// A preview (GET /v1/{plural}/{id}/preview) calls the command's handler with this example, or else with {}, on the
// current state of an existing stream that the caller may read. If that body violates the schema, the preview assumes
// that the command is accepted. It lists the command unless the policies deny it whatever its fields contain, and it
// does not predict the rejection of a transaction or a prepared command.
func Example(json string) CommandOption {
	return commandOptionFunc(func(h *handler) { h.Example = json })
}

// Apply adds the handler for events of type E. The handler modifies the state in place. It receives copies of the state
// and the event, so it may store parts of the event in the state. It cannot fail, because the event has already
// happened. Raise the [Version] when you change the handler's behavior.
//
// Every event type needs Apply, [Ignore] or [Refusal]. If a command handler returns an event of another type, the
// command is rejected as an internal error, and the application logs the type.
func Apply[S, E proto.Message](f func(state S, e E)) Option {
	return optionFunc(func(d *definition) {
		var state S
		var e E
		if !d.register("Apply", "event", e) {
			return
		}

		name := nameOf(e)
		if !d.requireStateType("the handler of "+string(name), state) {
			return
		}
		if !d.requireFunc("Apply for "+string(name), f == nil) {
			return
		}

		d.events[name] = eventHandler{
			Entry: aggregates.Current(e),
			apply: func(state, e any) { f(state.(S), e.(E)) },
		}
	})
}

// Ignore adds an event type that does not change the state. Projections, reactors and subscribers receive these events
// as usual.
func Ignore[E proto.Message]() Option {
	return optionFunc(func(d *definition) {
		var e E
		if d.register("Ignore", "event", e) {
			d.events[nameOf(e)] = eventHandler{Entry: aggregates.Current(e), apply: func(any, any) {}}
		}
	})
}

// Refusal adds an event type that records why a command was not carried out, so that a reactor can compensate. Like an
// event of [Ignore], it does not change the state. It also does not create its stream: as long as a stream has only
// refusals, it is in no list, has no state to read, and does not exist for policies and producer.IfVersion(0). Its
// handlers get the [CommandInfo] with version 0.
//
// The events still have their versions, and are in the history. So the event that creates the stream later has a
// version above 1. Raise the [Version] when you change an existing event type to or from a refusal.
func Refusal[E proto.Message]() Option {
	return optionFunc(func(d *definition) {
		var e E
		if d.register("Refusal", "event", e) {
			d.events[nameOf(e)] = eventHandler{Entry: aggregates.Current(e), apply: func(any, any) {}, refusal: true}
		}
	})
}

// Upcast converts stored events of type Old to type New whenever they are read. Use it to change the schema of an event
// without rewriting the log. Event handlers, projections, reactors and subscribers receive only the converted event.
//
// The type New needs an [Apply] or another Upcast. Old and New must be different types, and upcasters must not form a
// cycle.
//
// The function f receives the old event and the time at which the event happened. It must be pure, but it may modify
// the old event. If f returns nil, the event is skipped, as with [Retire]. If f returns an error or panics, the event
// and its whole stream cannot be decoded.
func Upcast[Old, New proto.Message](f func(old Old, at time.Time) (New, error)) Option {
	return optionFunc(func(d *definition) {
		var old Old
		var next New
		if d.register("Upcast", "event", old) && d.requireFunc("Upcast for "+string(nameOf(old)), f == nil) {
			d.events[nameOf(old)] = eventHandler{
				next: nameOf(next),
				Entry: aggregates.Old(old, func(m proto.Message, at time.Time) (proto.Message, error) {
					return f(m.(Old), at)
				}),
			}
		}
	})
}

// Retire declares that events of type E are obsolete. The events stay in the log and keep their versions, but they are
// not passed to handlers, projections, reactors or subscribers. Raise the [Version] when you retire a type.
//
// The HTTP API shows such an event with the type "retired". To retire only some events of a type, return nil for them
// from an [Upcast].
func Retire[E proto.Message]() Option {
	return optionFunc(func(d *definition) {
		var e E
		if d.register("Retire", "event", e) {
			d.events[nameOf(e)] = eventHandler{Entry: aggregates.Retired(e), retired: true}
		}
	})
}

// Variant adds an alternative set of command handlers, for `cqrsflow compare` and for A/B tests. The name follows the
// same rules as the name of an aggregate.
//
// Each of the handlers is a [Handle] or [Transaction] option, and replaces the aggregate's handler for the same
// command. All other commands keep their handlers. All variants share the event handlers and the state, so a stream can
// switch between variants.
func Variant(name string, handlers ...Option) Option {
	return optionFunc(func(d *definition) { d.variants = append(d.variants, variant{name: name, handlers: handlers}) })
}

// BaseVariant sets the variant name of the handlers that are passed directly to [New] or [Aggregate.With]. The default
// is "v1". BaseVariant only names these handlers. To select the variant that decides commands, use [DefaultVariant].
func BaseVariant(name string) Option {
	return optionFunc(func(d *definition) { d.baseVariant = name })
}

// DefaultVariant selects the variant to use when a command does not specify one. The default is the [BaseVariant].
func DefaultVariant(name string) Option {
	return optionFunc(func(d *definition) { d.defaultVariant = name })
}
