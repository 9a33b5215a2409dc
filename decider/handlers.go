package decider

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// Option is a part of an aggregate's definition, for [New] and [Aggregate.With]. The order of options does not matter.
type Option interface {
	applyToAggregate(*definition)
}

type optionFunc func(*definition)

func (f optionFunc) applyToAggregate(d *definition) { f(d) }

// Handle adds the handler of the command C. It returns the events to append, or an error from event.Reject; any other
// error, and a panic, rejects the command as an internal error. It gets only commands that satisfy the rules of their
// schema (protovalidate), and must modify neither the state nor the command.
//
// The command's endpoint is POST /v1/{plural}/{id}/{name}. The name is that of the message in lower case with dashes,
// without the aggregate's name at its end: in the aggregate "order", PlaceOrder is "place", and AddLine "add-line". The
// first sentence of the message's comment is its summary in OpenAPI (see cqrsflow.Schema).
func Handle[S, C proto.Message](
	f func(c Command, state S, command C) (Events, error),
	options ...CommandOption,
) Option {
	return optionFunc(func(d *definition) {
		var state S
		var command C
		if !d.claim("Handle", "command", command) || !d.fits("the handler of "+string(nameOf(command)), state) {
			return
		}
		if !d.given("Handle for "+string(nameOf(command)), f == nil) {
			return
		}

		d.handle(handler{
			message: command,
			decide:  func(c Command, state, command any) (Events, error) { return f(c, state.(S), command.(C)) },
		}, options)
	})
}

// CommandOption configures one command. Pass it to [Handle] or [Transaction]. The options are [Internal], [Step],
// [Named] and [Example].
type CommandOption interface {
	applyToCommand(*handler)
}

type commandOptionFunc func(*handler)

func (f commandOptionFunc) applyToCommand(h *handler) { f(h) }

// Internal marks a command that has no HTTP endpoint. Reactors, deadlines and Go code can still send the command.
var Internal CommandOption = commandOptionFunc(func(h *handler) { h.Public = false })

// Named sets the name of a command in HTTP paths and on the command line: lower-case letters, digits and dashes.
func Named(name string) CommandOption {
	return commandOptionFunc(func(h *handler) { h.Name = name })
}

// Example sets a command's example in JSON, for the API's documentation and the console. The default is made from the
// schema.
func Example(json string) CommandOption {
	return commandOptionFunc(func(h *handler) { h.Example = json })
}

// Apply adds the handler of the event E, which modifies the state. It gets copies of both, and may keep parts of the
// event. It cannot fail, because the event has happened. Raise the [Version] when it changes.
//
// A command that results in an event without a handler is rejected as an internal error, and the log names the event.
func Apply[S, E proto.Message](f func(state S, e E)) Option {
	return optionFunc(func(d *definition) {
		var state S
		var e E
		if d.claim("Apply", "event", e) && d.fits("the handler of "+string(nameOf(e)), state) &&
			d.given("Apply for "+string(nameOf(e)), f == nil) {
			d.events[nameOf(e)] = eventHandler{
				Entry: aggregates.Current(e),
				apply: func(state, e any) { f(state.(S), e.(E)) },
			}
		}
	})
}

// Ignore adds an event that does not change the state. Read models, reactors and subscribers get it like any other.
func Ignore[E proto.Message]() Option {
	return optionFunc(func(d *definition) {
		var e E
		if d.claim("Ignore", "event", e) {
			d.events[nameOf(e)] = eventHandler{Entry: aggregates.Current(e), apply: func(any, any) {}}
		}
	})
}

// Upcast is for schema evolution: it converts events of the type Old, which are still in the log, whenever they are
// read. Handlers, read models, reactors and subscribers get only the result. New needs an [Apply], or another Upcast.
// Old and New must be different types, and upcasters must not form a cycle.
//
// at is when the event happened. f must be pure, and may modify old. If it returns nil, the event is skipped as by
// [Retire]. An error or a panic makes the event undecodable, and its stream with it.
func Upcast[Old, New proto.Message](f func(old Old, at time.Time) (New, error)) Option {
	return optionFunc(func(d *definition) {
		var old Old
		var next New
		if d.claim("Upcast", "event", old) && d.given("Upcast for "+string(nameOf(old)), f == nil) {
			d.events[nameOf(old)] = eventHandler{
				next: nameOf(next),
				Entry: aggregates.Old(old, func(m proto.Message, at time.Time) (proto.Message, error) {
					return f(m.(Old), at)
				}),
			}
		}
	})
}

// Retire adds an event type that means nothing any more. Its events stay in the log and keep their versions, but no
// function gets them. Raise the [Version] when you retire a type.
func Retire[E proto.Message]() Option {
	return optionFunc(func(d *definition) {
		var e E
		if d.claim("Retire", "event", e) {
			d.events[nameOf(e)] = eventHandler{Entry: aggregates.Retired(e), retired: true}
		}
	})
}

// Variant adds another version of the aggregate's decisions, for `cqrsflow compare` and for A/B tests. handlers are
// results of [Handle] or [Transaction] that replace those of the same commands; all other commands are decided as
// before. Variants share their events and their state, so a stream can change between them. The name is like an
// aggregate's.
func Variant(name string, handlers ...Option) Option {
	return optionFunc(func(d *definition) { d.variants = append(d.variants, variant{name, handlers}) })
}

// BaseVariant sets the name under which the aggregate's own handlers are a variant; "v1" by default.
func BaseVariant(name string) Option {
	return optionFunc(func(d *definition) { d.base = name })
}

// DefaultVariant promotes a variant: it decides every command that names none. By default, the aggregate's own handlers
// do.
func DefaultVariant(name string) Option {
	return optionFunc(func(d *definition) { d.serves = name })
}
