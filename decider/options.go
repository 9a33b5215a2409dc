package decider

import "google.golang.org/protobuf/proto"

// Version sets the version of the aggregate's definition. The default is 1. Raise the version when the same events
// produce a different state, or when the state's message changes. A changed [View] or [Relation] needs only a higher
// cqrsflow.ListVersion.
//
// A new version discards existing snapshots and rebuilds the aggregate's list next to the old list.
// decidertest.GoldenFolds fails if the state changes without a new version.
//
// In a deployment without `cqrsflow migrate`, queries read the old list until the new one is complete. If the release
// also adds a field to the list, or changes one, queries that filter, sort or count by that field get 503 until then,
// and deadlines on that field are delayed.
func Version(n uint32) Option {
	return optionFunc(func(d *definition) { d.typ.Version = n })
}

// Plural sets the aggregate's name in HTTP paths and in SQL. The default is the regular English plural of the
// aggregate's name, such as tickets, boxes or companies.
func Plural(name string) Option {
	return optionFunc(func(d *definition) { d.typ.Plural = name })
}

// Attributes exposes facts about a state to authorization policies. Without it, a policy can check only whether the
// stream exists.
//
// The function f must be pure. Each value must be a string, a bool or an int64. Convert enums with schemas.Word. For
// every state, including the empty state, f must return the same keys with the same types. It is not called for a
// command that the caller's roles alone decide.
//
// Only policies for commands can use attributes. Declare the users of a stream with [Relation] instead.
func Attributes[S proto.Message](f func(state S) map[string]any) Option {
	return optionFunc(func(d *definition) {
		var state S
		if d.requireStateType("Attributes", state) && d.requireFunc("Attributes", f == nil) {
			d.typ.Funcs.Attributes = func(state any) map[string]any { return f(state.(S)) }
		}
	})
}

// NoCreationEvent declares that the aggregate has no creation event, so any event can be the earliest in its stream. An
// example is a customer's purchases, which may be recorded in a different order than they happened.
//
// The option affects temporal queries. Without it, the event at version 1 counts as the creation event. A query then
// finds no state if its effective time is before the creation event, even if other events of the stream had happened by
// that time.
func NoCreationEvent() Option {
	return optionFunc(func(d *definition) { d.typ.NoCreationEvent = true })
}

// AwaitAnyCause lets the sender of a command await the later events of the streams of this type that the command has
// changed, whatever causes these events. Without it, only the events that reactors and subscribers derive from the
// command end the wait of Cqrs-Await or producer.Client.Await, and those of a webhook or a deadline do not.
//
// Use it only if a stream stands for one business process, such as a booking. In a stream that several processes share,
// such as an account, a caller would take the result of another command for the result of its own.
func AwaitAnyCause() Option {
	return optionFunc(func(d *definition) { d.typ.AwaitAnyCause = true })
}

// View sets the message that clients receive instead of the state, also known as a data transfer object (DTO). The view
// appears in lists, search results, responses and the console. Use it, for example, to omit purchase prices that
// customers must not see.
//
// The function f must be pure. If it returns nil, the stream is hidden from clients. If the aggregate has a list,
// raise cqrsflow.ListVersion when you change the function or its message. The list stores the function's result, so
// callers get the old rows until it has been rebuilt.
func View[S, V proto.Message](f func(state S) V) Option {
	return optionFunc(func(d *definition) {
		var state S
		var emptyView V
		if !d.requireStateType("View", state) || !d.requireGeneratedType("View", emptyView) ||
			!d.requireFunc("View", f == nil) {
			return
		}

		d.typ.Funcs.Viewed = emptyView
		d.typ.Funcs.View = func(state any) any {
			if view := f(state.(S)); view.ProtoReflect().IsValid() {
				return view
			}

			return nil
		}
	})
}
