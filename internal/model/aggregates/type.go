// Package aggregates represents aggregate types in the form that the engines use. The engines are the packages that run
// an application, such as the command processor and the projections.
//
// Package decider builds a [Type] from an application's typed handlers, and [TypeOf] retrieves it. In a Type, commands,
// events and states have the Go type any, so that one engine can serve all aggregates. The package also contains the
// logic that the processor, `cqrsflow compare` and package inmemory share: applying events to states, running
// transactions, and extracting unique values.
package aggregates

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Type is an aggregate type. It never changes once it is in use, and is then safe for concurrent use.
type Type struct {
	// Name is in the singular, such as "order"; topics are named after it. Plural appears in HTTP paths.
	Name, Plural string
	// Version is the version of the event handlers. The application raises it when the same events produce a different
	// state than before. Snapshots of other versions are discarded.
	Version uint32
	// Codec encodes and decodes the commands, events and states.
	Codec Codec
	// Commands are the commands that the aggregate accepts.
	Commands []Command
	// Events are the sorted wire names (full protobuf names) of all events that a stream may contain. Appended is the
	// subset that commands can append. Appended excludes old types, which are only read.
	Events, Appended []string
	// Retired are the wire names of the events that decider.Retire has registered, sorted.
	Retired []string
	// Refusals are the wire names of the events of decider.Refusal, and of the old types that are upcast to them.
	// They are sorted.
	Refusals []string
	// Messages contains the protobuf types of all commands and events, by wire name.
	Messages map[string]protoreflect.MessageType
	// Relations are the relations between a stream and users, sorted by name.
	Relations []Relation
	// NoCreationEvent, Deletable and AwaitAnyCause are set by the options with the same names in package decider.
	NoCreationEvent, Deletable, AwaitAnyCause bool
	// Boundary, Shared and Unique are also set by options of package decider. The application sets Tenanted if it has
	// tenants and the type is not Shared.
	Boundary         string
	Shared, Tenanted bool
	Unique           []Unique
	// Keyed is true if the boundary has a partition key. Unique then applies within each key.
	Keyed bool
	// Personal is true if the state or an event has personal fields. For a boundary, it is true if that applies to one
	// of its members.
	Personal bool
	// Members is set if this Type represents a consistency boundary (see Logs). Such a Type has no Codec and no Funcs.
	Members []*Type
	// Funcs are the application's handlers.
	Funcs Funcs
}

// Command describes a command that an aggregate accepts.
type Command struct {
	// Type is the wire name, such as "order.v1.PlaceOrder".
	Type string
	// Name is the last part of the HTTP path and the command's name on the command line, such as "place" or "add-line".
	Name string
	// Public is true if the command has an HTTP endpoint. Only the application can send other commands.
	Public bool
	// Transaction is true if Variant.Transact decides the command. Step is true if only transactions may use it.
	Transaction, Step bool
	// Records is true for a step of decider.Records, whose message is an event.
	Records bool
	// Assigns is true if the command puts users into relations (see decider.Assigns).
	Assigns bool
	// Example is a body in JSON, for the API's documentation. If empty, one is generated from the schema.
	Example string
	// Prepared is the prepared.Fingerprint of the command. It is empty if the command has no prepared fields.
	Prepared string
}

// Funcs are the pure functions of a Type. They panic if an argument does not belong to the aggregate.
type Funcs struct {
	// Initial returns a new, empty state. If the type has Refusals, that state has the mark of absence.
	Initial func() any
	// Copy returns a deep copy of a state or an event.
	Copy func(any) any
	// Apply returns the state after an event. It may modify and retain both arguments.
	Apply func(state, e any) any
	// Variants decide commands. The first is the default.
	Variants []Variant
	// Attributes, Assigned and View implement the methods of Type with the same names, and may be nil. Viewed is a
	// value of the type that View returns.
	Attributes func(state any) map[string]any
	Assigned   func(command any) Members
	View       func(state any) any
	Viewed     proto.Message
}

// Variant is one set of an aggregate's command handlers.
type Variant struct {
	Name string
	// Decide returns the events that a command causes. A rejection is an *event.Rejection. Any other error, and a
	// panic, is a bug in the aggregate.
	Decide func(c wire.Command, body, state any) ([]any, error)
	// Transact calls the handler of a transaction: see Tx.Run.
	Transact func(tx *Tx, body any) error
}

// Initial returns the state before any event.
func (t *Type) Initial() any { return t.Funcs.Initial() }

// Decide decides a command with the default variant.
func (t *Type) Decide(c wire.Command, body, state any) ([]any, error) {
	return t.Funcs.Variants[0].Decide(c, body, state)
}

// Variant returns the variant with the given name. An empty name selects the default variant.
func (t *Type) Variant(name string) (Variant, bool) {
	for _, v := range t.Funcs.Variants {
		if v.Name == name || name == "" {
			return v, true
		}
	}

	return Variant{}, false
}

// Variants returns the names of the variants, the default first.
func (t *Type) Variants() (names []string) {
	for _, v := range t.Funcs.Variants {
		names = append(names, v.Name)
	}

	return names
}

// Attributes returns the facts about a state that policies can use, or nil if the type defines none.
func (t *Type) Attributes(state any) map[string]any {
	if t.Funcs.Attributes == nil {
		return nil
	}

	return t.Funcs.Attributes(state)
}

// Facts are the values that the application's code computes for the authorization of a command.
type Facts struct {
	// Attributes are those of the stream's state (see decider.Attributes).
	Attributes map[string]any
	// Members contains the users in the relations of that state. Assigned contains the users that the command puts
	// into relations.
	Members, Assigned Members
}

// Facts returns the facts about a state. It leaves Assigned empty, because that depends on the command.
func (t *Type) Facts(id event.StreamID, state any) Facts {
	return Facts{Attributes: t.Attributes(state), Members: t.MembersOf(id, state)}
}

// View returns the form of a state that clients receive: its decider.View, or the state itself if the type has no view.
// It returns nil for a hidden, deleted or absent stream.
func (t *Type) View(state any) any {
	if IsDeleted(state) || IsAbsent(state) {
		return nil
	}
	if t.Funcs.View == nil {
		return state
	}

	return t.Funcs.View(state)
}

// Viewed returns a value of the type that View returns, from which the schema can be read. It may be a nil pointer.
func (t *Type) Viewed() proto.Message { return t.Funcs.Viewed }

// Command returns the command with the given short name, such as "place" (see Command.Name).
func (t *Type) Command(name string) (Command, bool) {
	for _, c := range t.Commands {
		if c.Name == name {
			return c, true
		}
	}

	return Command{}, false
}

// OwnCommands returns the commands that have messages of their own. It omits the steps of decider.Records, whose
// messages are events: several aggregate types can share them, and they change by the rules for events.
func (t *Type) OwnCommands() []Command {
	return slices.DeleteFunc(slices.Clone(t.Commands), func(c Command) bool { return c.Records })
}

// CommandOf returns the command with the given wire name.
func (t *Type) CommandOf(typ string) (Command, bool) {
	for i := range t.Commands {
		if t.Commands[i].Type == typ {
			return t.Commands[i], true
		}
	}

	return Command{}, false
}

// FindAppender returns the first aggregate type whose commands can append the named event. If there is none, the error
// wraps event.ErrUnknownType and lists the available events.
func FindAppender(types []*Type, name string) (*Type, error) {
	var all []string
	for _, t := range types {
		if slices.Contains(t.Appended, name) {
			return t, nil
		}

		for _, appended := range t.Appended {
			if !slices.Contains(all, appended) {
				all = append(all, appended)
			}
		}
	}

	return nil, fmt.Errorf("%w: there is no event %.200q; there are %s",
		event.ErrUnknownType, name, strings.Join(all, ", "))
}
