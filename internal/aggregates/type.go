// Package aggregates has aggregate types as the engines use them: with their Go types erased, and with a codec. Package
// decider makes them from a program's typed handlers.
package aggregates

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
)

// Type is an aggregate type. It never changes once it is in use, and is then safe for concurrent use.
type Type struct {
	// Name is in the singular, such as "order"; topics are named after it. Plural appears in HTTP paths.
	Name, Plural string
	// Version is raised when the same events lead to another state. Snapshots of other versions are discarded.
	Version  uint32
	Codec    Codec
	Commands []Command
	// Events are the wire names of all events that a stream may contain, sorted. Appended are those that commands can
	// append: without old types, which are only read.
	Events, Appended []string
	// Retired are the wire names of the events that decider.Retire has registered, sorted.
	Retired []string
	// Messages has the protobuf types of all commands and events, by wire name.
	Messages map[string]protoreflect.MessageType
	// AnyFirst and OwnedByID are the options of package decider.
	AnyFirst, OwnedByID bool
	// Boundary, Shared and Unique are, too. Tenanted is set by the program, if it has tenants and the type is not
	// Shared.
	Boundary         string
	Shared, Tenanted bool
	Unique           []Unique
	// Members are set if this stands for a consistency boundary (see Logs). It has neither Codec nor Funcs then.
	Members []*Type
	Funcs   Funcs
}

// Command describes a command that an aggregate accepts.
type Command struct {
	// Type is the wire name, such as "order.v1.PlaceOrder".
	Type string
	// Name is the last part of the HTTP path and the command's name on the command line, such as "place" or "add-line".
	Name string
	// Public commands have an HTTP endpoint. All others come from reactors and services.
	Public bool
	// Transaction marks a command that Variant.Transact decides, Step one that is only for transactions.
	Transaction, Step bool
	// Example is a body in JSON, for the API's documentation. If empty, one is generated from the schema.
	Example string
}

// Funcs are the pure functions of a Type. They panic on a value that is not of the aggregate.
type Funcs struct {
	// Initial returns a new state without events.
	Initial func() any
	// Copy returns a deep copy of a state or an event.
	Copy func(any) any
	// Apply returns the state after an event. It may modify and keep both.
	Apply func(state, e any) any
	// Variants decide commands. The first is the default.
	Variants []Variant
	// Attributes, Owner and View may be nil. Viewed is a value of the type that View returns.
	Attributes func(state any) map[string]any
	Owner      func(command any) string
	View       func(state any) any
	Viewed     proto.Message
}

// Variant is one version of an aggregate's decisions.
type Variant struct {
	Name string
	// Decide returns the events that a command causes. A rejection is an *event.Rejection. Any other error, and a
	// panic, is a bug in the aggregate.
	Decide func(c event.Command, body, state any) ([]any, error)
	// Transact calls the handler of a transaction: see Tx.Run.
	Transact func(tx *Tx, body any) error
}

// Initial returns the state before any event.
func (t *Type) Initial() any { return t.Funcs.Initial() }

// Decide decides a command with the default variant.
func (t *Type) Decide(c event.Command, body, state any) ([]any, error) {
	return t.Funcs.Variants[0].Decide(c, body, state)
}

// Variant returns the variant with the given name. The empty name is the default's.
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

// Attributes returns what policies may know about a state; nil if there is nothing.
func (t *Type) Attributes(state any) map[string]any {
	if t.Funcs.Attributes == nil {
		return nil
	}

	return t.Funcs.Attributes(state)
}

// Owner returns the ID of the user that a command's body makes the owner, or "".
func (t *Type) Owner(body any) string {
	if t.Funcs.Owner == nil {
		return ""
	}

	return t.Funcs.Owner(body)
}

// Owned reports whether streams can have owners.
func (t *Type) Owned() bool {
	_, ok := t.Attributes(t.Initial())["owner"]
	return ok || t.OwnedByID
}

// OwnerOf returns the ID of the user that owns a stream in a state, or "" if nobody does.
func (t *Type) OwnerOf(id event.StreamID, state any) string {
	if t.OwnedByID {
		return string(id)
	}

	owner, _ := t.Attributes(state)["owner"].(string)
	return owner
}

// View returns what the outside sees of a state: its view, or the state itself. It is nil for a stream that is not
// shown.
func (t *Type) View(state any) any {
	if t.Funcs.View == nil {
		return state
	}

	return t.Funcs.View(state)
}

// Viewed returns a value of the type that View returns, from which the schema can be read. It may be a nil pointer.
func (t *Type) Viewed() proto.Message { return t.Funcs.Viewed }

// Command returns the command with the given Name.
func (t *Type) Command(name string) (Command, bool) {
	for _, c := range t.Commands {
		if c.Name == name {
			return c, true
		}
	}

	return Command{}, false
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

// FindAppender returns the aggregate type whose commands can append an event of this type. If there is none, the error
// wraps event.ErrUnknownType and lists the events that there are.
func FindAppender(types []*Type, name string) (*Type, error) {
	var all []string
	for _, t := range types {
		if slices.Contains(t.Appended, name) {
			return t, nil
		}

		all = append(all, t.Appended...)
	}

	return nil, fmt.Errorf("%w: there is no event %.200q; there are %s",
		event.ErrUnknownType, name, strings.Join(all, ", "))
}
