package decider

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Codec converts an aggregate's commands, events and states to bytes and back. Bodies have the types that the
// aggregate's functions take. A Codec is safe for concurrent use.
type Codec interface {
	// Version changes whenever the meaning of an encoded state does. Snapshots with another version are discarded.
	Version() uint32
	// DecodeCommand fails with event.ErrUnknownType or event.ErrMalformed.
	DecodeCommand(typ, contentType string, data []byte) (any, error)
	// ValidateCommand checks the schema's rules. It returns nil if none is broken.
	ValidateCommand(body any) []event.FieldError
	// EncodeEvent appends the encoded body to buf and returns its type and content type.
	EncodeEvent(buf []byte, body any) (typ, contentType string, data []byte, err error)
	// DecodeEvent returns the body in its current type, upcasting old ones; nil for a retired event. It fails with event.ErrUnknownType or
	// event.ErrUndecodable.
	DecodeEvent(e *event.Envelope) (any, error)
	// EncodeState appends the encoded state to buf.
	EncodeState(buf []byte, state any) ([]byte, error)
	// DecodeState fails with event.ErrUndecodable.
	DecodeState(data []byte) (any, error)
	// JSON returns a body or a state as JSON.
	JSON(body any) ([]byte, error)
}

// CommandType describes a command that an aggregate accepts.
type CommandType struct {
	// Type is the wire name, such as "order.v1.PlaceOrder".
	Type string
	// Name is the last part of the HTTP path and the command's name on the command line, such as "place" or "add-line".
	Name string
	// Public commands have an HTTP endpoint. All others come from reactors and services.
	Public bool
	// Summary is one sentence for the API's documentation.
	Summary string
	// Example is a body in JSON, for the API's documentation. If empty, one is generated from the schema.
	Example string
}

// Spec registers an aggregate. It has everything that the engines need to know about it.
//
// NewType checks that variants have unique names and a Decide. That they share Initial, Evolve, the codec and the event
// types needs no check: a variant consists only of its Decide, and the codec encodes no event that is not registered.
type Spec[D, E, S any] struct {
	// Name is the aggregate type in the singular, such as "order"; topics are named after it. Plural appears in HTTP
	// paths.
	Name   string
	Plural string
	// Fingerprint is the version of Evolve. Raise it when Evolve changes, and older snapshots are discarded. A test
	// with golden folds fails if you forget (see decidertest.GoldenFolds).
	Fingerprint uint32
	Decider     Decider[D, E, S]
	// Variant is the name of Decider's own Decide; "v1" if empty. It keeps this name when another variant becomes the
	// default.
	Variant string
	// Variants are other versions of Decide, to be compared with it. Optional.
	Variants []Variant[D, E, S]
	// Default is the name of the variant that decides every command that names none; that of Variant if empty. To
	// promote a variant, name it here.
	Default  string
	Codec    Codec
	Commands []CommandType
	// Events are the wire names of all events that a stream may contain, including old versions. Set it only if the codec
	// does not list them; schemas.Codec does.
	Events []string
	// Attributes returns what permission checks may know about a state, apart from whether it exists. Optional. It must
	// be pure. Values are strings (for an enum, schemas.Word), booleans and int64. Every state, including the initial
	// one, has the same names with the same types. The attribute "owner" is the ID of the user that owns the stream;
	// empty for none.
	Attributes func(S) map[string]any
	// Owner returns the ID of the user that a command makes the owner, or "" if it makes nobody the owner. It lets
	// policies check a command for a stream that does not exist yet. Nil if no command does this. It must be pure.
	Owner func(D) string
	// OwnedByID declares that a stream belongs to the user whose ID it has. Its states need no attribute "owner" then.
	OwnedByID bool
	// AnyFirst declares that no event creates a stream: each can be the earliest, like a customer's purchases, which may be
	// recorded in another order than they happened in. Without it, a stream has no state at times before its first event
	// happened, whatever later events say.
	AnyFirst bool
	// View makes the message that the outside sees of a state, in rows, answers and the console. Without it, that is the
	// state itself.
	View Viewer[S]
}

// Type is a registered aggregate with its Go types erased, as the engines use it. Create it with NewType. It is
// immutable and safe for concurrent use.
type Type struct {
	Name        string
	Plural      string
	Fingerprint uint32
	Codec       Codec
	Commands    []CommandType
	Events      []string
	// AnyFirst is that of the Spec.
	AnyFirst bool

	ownedByID bool
	initial   func() any
	evolve    func(any, any) any
	variants  []Deciding // the default first
	// attributes and owner are nil where the Spec has none.
	attributes func(any) map[string]any
	owner      func(any) string
	// view is nil if the state itself is shown.
	view   func(any) any
	viewed any
}

var name = regexp.MustCompile(`^[a-z][a-z0-9-]{0,40}$`)

// NewType checks a Spec and erases its types. Errors wrap event.ErrConfig.
func NewType[D, E, S any](s Spec[D, E, S]) (*Type, error) {
	bad := func(format string, args ...any) (*Type, error) {
		return nil, fmt.Errorf("%w: aggregate %q: "+format, append([]any{event.ErrConfig, s.Name}, args...)...)
	}
	switch {
	case !name.MatchString(s.Name):
		return bad("the name must be lower case letters, digits and dashes")
	case !name.MatchString(s.Plural):
		return bad("the plural %q must be lower case letters, digits and dashes", s.Plural)
	case s.Decider.Initial == nil || s.Decider.Decide == nil || s.Decider.Evolve == nil:
		return bad("the decider needs Initial, Decide and Evolve")
	case s.Codec == nil:
		return bad("it needs a codec")
	case len(s.Commands) == 0:
		return bad("it has no commands")
	}
	seen := map[string]bool{}
	for _, c := range s.Commands {
		if c.Type == "" || !name.MatchString(c.Name) || seen[c.Type] || seen["/"+c.Name] {
			return bad("command %q (%q) is unnamed or registered twice", c.Type, c.Name)
		}
		seen[c.Type], seen["/"+c.Name] = true, true
	}
	if codec, ok := s.Codec.(interface{ EventTypes() []string }); ok && s.Events == nil {
		s.Events = codec.EventTypes()
	}
	if err := known(s.Codec, s.Commands, s.Events); err != nil {
		return bad("%w", err)
	}
	variants, err := erased(s)
	if err != nil {
		return bad("%w", err)
	}
	d := s.Decider
	t := &Type{
		Name: s.Name, Plural: s.Plural, Fingerprint: s.Fingerprint, Codec: s.Codec, Commands: s.Commands, Events: s.Events, AnyFirst: s.AnyFirst,
		ownedByID: s.OwnedByID, initial: func() any { return d.Initial() },
		evolve: func(state, e any) any {
			if e == nil {
				return state
			}
			return d.Evolve(state.(S), e.(E))
		},
		variants: variants,
	}
	if s.Attributes != nil {
		t.attributes = func(state any) map[string]any { return s.Attributes(state.(S)) }
	}
	if s.Owner != nil {
		t.owner = func(body any) string { return s.Owner(body.(D)) }
	}
	if s.View.of != nil {
		t.view, t.viewed = func(state any) any { return s.View.of(state.(S)) }, s.View.none
	}
	return t, nil
}

// known returns an error if the spec and its codec disagree about the messages that exist. Otherwise the first command
// that needs a missing one would fail. A codec that does not list its types is not checked.
func known(codec Codec, commands []CommandType, events []string) error {
	c, ok := codec.(interface{ CommandTypes() []string })
	if ok {
		types := c.CommandTypes()
		for _, command := range commands {
			if !slices.Contains(types, command.Type) {
				return fmt.Errorf("its codec has no command %s; it has %s", command.Type, strings.Join(types, ", "))
			}
		}
	}
	e, ok := codec.(interface{ EventTypes() []string })
	if !ok {
		return nil
	}
	types := e.EventTypes()
	for _, typ := range events {
		if !slices.Contains(types, typ) {
			return fmt.Errorf("its codec has no event %s; it has %s. Keep events that are in the log, as schemas.Old", typ, strings.Join(types, ", "))
		}
	}
	for _, typ := range types {
		if !slices.Contains(events, typ) {
			return fmt.Errorf("its codec has the event %s, which is missing from Events", typ)
		}
	}
	return nil
}

// Initial returns the state before any event.
func (t *Type) Initial() any { return t.initial() }

// Evolve returns the state after an event; for nil, a retired event, the same one. It panics if either is not of this aggregate.
func (t *Type) Evolve(state, e any) any { return t.evolve(state, e) }

// Decide returns the events that a command causes, as decided by the default variant. A rejection is an
// *event.Rejection. Any other error, and a panic, is a bug in the aggregate.
func (t *Type) Decide(c event.Command, body, state any) ([]any, error) {
	return t.variants[0].decide(c, body, state)
}

// Attributes returns what permission checks may know about a state; nil if the Spec has none.
func (t *Type) Attributes(state any) map[string]any {
	if t.attributes == nil {
		return nil
	}
	return t.attributes(state)
}

// Owner returns the ID of the user that a command's body makes the owner, or "".
func (t *Type) Owner(body any) string {
	if t.owner == nil {
		return ""
	}
	return t.owner(body)
}

// Owned reports whether streams can have owners.
func (t *Type) Owned() bool {
	_, ok := t.Attributes(t.initial())["owner"]
	return ok || t.ownedByID
}

// OwnerOf returns the ID of the user that owns a stream in a state, or "" if nobody does.
func (t *Type) OwnerOf(id event.StreamID, state any) string {
	if t.ownedByID {
		return string(id)
	}
	owner, _ := t.Attributes(state)["owner"].(string)
	return owner
}

// Command returns the registered command with the given Name.
func (t *Type) Command(name string) (CommandType, bool) {
	for _, c := range t.Commands {
		if c.Name == name {
			return c, true
		}
	}
	return CommandType{}, false
}

// Appended returns the types of the events that commands can append. Old types, which are only read, are not among them.
func (t *Type) Appended() []string {
	if c, ok := t.Codec.(interface{ CurrentEventTypes() []string }); ok {
		return c.CurrentEventTypes()
	}
	return t.Events
}

// Appends returns the aggregate type whose commands can append an event of this type. If there is none, the error wraps
// event.ErrUnknownType and lists the events that there are.
func Appends(types []*Type, name string) (*Type, error) {
	var all []string
	for _, t := range types {
		events := t.Appended()
		if slices.Contains(events, name) {
			return t, nil
		}
		all = append(all, events...)
	}
	return nil, fmt.Errorf("%w: there is no event %.200q; there are %s", event.ErrUnknownType, name, strings.Join(all, ", "))
}

// Apply decodes an envelope and returns the state after it. It does not check that versions are contiguous; Extend
// does.
func (t *Type) Apply(state any, e *event.Envelope) (any, error) {
	body, err := t.Codec.DecodeEvent(e)
	if err != nil {
		return nil, fmt.Errorf("event %s of %s: %w", e.ID(), t.Name, err)
	}
	return t.evolve(state, body), nil
}

// Snapshot is a state of a stream at a version.
type Snapshot struct {
	State        any
	Version      event.Version
	RecordedTime time.Time
}

// Extend applies the next event of a stream. It returns event.ErrCorrupt if e has another version than the next.
func (t *Type) Extend(s Snapshot, e *event.Envelope) (Snapshot, error) {
	if e.Version != s.Version+1 {
		return s, fmt.Errorf("%w: stream %s/%s has version %d after %d", event.ErrCorrupt, t.Name, e.Stream, e.Version, s.Version)
	}
	state, err := t.Apply(s.State, e)
	if err != nil {
		return s, err
	}
	return Snapshot{State: state, Version: e.Version, RecordedTime: e.RecordedTime}, nil
}

// Begin returns the snapshot of a stream without events.
func (t *Type) Begin() Snapshot { return Snapshot{State: t.initial()} }

// AsRejection returns err as a rejection, if it is one.
func AsRejection(err error) (*event.Rejection, bool) {
	return errors.AsType[*event.Rejection](err)
}
