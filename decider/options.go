package decider

import (
	"google.golang.org/protobuf/proto"
)

// Version sets the aggregate's version; 1 by default. Raise it when the same events lead to another state, or when the
// state's message, its [View] or the fields of cqrsflow.Search change. Snapshots are then discarded, and the
// aggregate's list is rebuilt beside the old one. decidertest.GoldenFolds fails if you forget it for the state.
func Version(n uint32) Option {
	return optionFunc(func(d *definition) { d.typ.Version = n })
}

// Plural sets the aggregate's name in HTTP paths and in SQL. The default follows the regular rules of English: tickets,
// boxes, companies.
func Plural(name string) Option {
	return optionFunc(func(d *definition) { d.typ.Plural = name })
}

// Attributes sets what authorization policies may know about a state, apart from whether it exists. f must be pure.
// Values are strings (for an enum, schemas.Word), booleans and int64. Every state, including the empty one, has the
// same names with the same types. The attribute "owner" is the ID of the user that owns the stream; empty for none.
func Attributes[S proto.Message](f func(state S) map[string]any) Option {
	return optionFunc(func(d *definition) {
		var state S
		if d.fits("Attributes", state) && d.given("Attributes", f == nil) {
			d.typ.Funcs.Attributes = func(state any) map[string]any { return f(state.(S)) }
		}
	})
}

// Owner tells which user the command C makes the owner of its stream, so that policies can check that before the stream
// exists (context.owner). f must be pure, and returns "" for nobody. Pass one Owner for each such command.
func Owner[C proto.Message](f func(command C) string) Option {
	return optionFunc(func(d *definition) {
		var command C
		if d.claim("Owner", "owner", command) && d.given("Owner", f == nil) {
			d.owners[nameOf(command)] = func(command any) string { return f(command.(C)) }
		}
	})
}

// OwnedByID declares that a stream belongs to the user whose ID it has, also before it exists. Its states need no
// attribute "owner" then.
func OwnedByID() Option {
	return optionFunc(func(d *definition) { d.typ.OwnedByID = true })
}

// AnyFirst declares that no event creates a stream: each can be the earliest, like a customer's purchases, which may be
// recorded in another order than they happened in. Without it, a temporal query finds no state at times before the
// first event happened, whatever later events say.
func AnyFirst() Option {
	return optionFunc(func(d *definition) { d.typ.AnyFirst = true })
}

// View sets the data transfer object (DTO) that the outside sees instead of the state, in lists, search results,
// responses and the console: a message without the prices that customers may not see, for example. A stream for which f
// returns nil is not shown at all. f must be pure.
func View[S, V proto.Message](f func(state S) V) Option {
	return optionFunc(func(d *definition) {
		var state S
		var none V
		if !d.fits("View", state) || !d.concrete("View", none) || !d.given("View", f == nil) {
			return
		}

		d.typ.Funcs.Viewed = none
		d.typ.Funcs.View = func(state any) any {
			if v := f(state.(S)); v.ProtoReflect().IsValid() {
				return v
			}

			return nil
		}
	})
}
