package decider

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// definition collects the options of an aggregate.
type definition struct {
	typ      aggregates.Type
	state    proto.Message
	commands []handler // in the order of the options
	events   map[protoreflect.FullName]eventHandler
	owners   map[protoreflect.FullName]func(command any) string
	unique   map[string]aggregates.Unique
	variants []variant
	// base is the name of the variant that consists of commands, serves that of the default.
	base, serves string
	// claimed has the messages of the current call of New or With.
	claimed  map[string]bool
	mistakes []error
}

type handler struct {
	aggregates.Command
	message proto.Message
	// One of decide and transact is set.
	decide   func(c Command, state, command any) (Events, error)
	transact func(tx *aggregates.Tx, command any) error
}

// eventHandler has apply for a current type of events, and next for one that is upcast.
type eventHandler struct {
	aggregates.Entry
	apply func(state, e any)
	next  protoreflect.FullName
	// retired is set by Retire.
	retired bool
}

type variant struct {
	name     string
	handlers []Option
}

func newDefinition(name string, state proto.Message) *definition {
	typ := aggregates.Type{
		Name:     name,
		Plural:   plural(name),
		Version:  1,
		Messages: map[string]protoreflect.MessageType{},
		Funcs:    aggregates.Funcs{Viewed: state},
	}
	return &definition{
		typ:    typ,
		state:  state,
		base:   "v1",
		events: map[protoreflect.FullName]eventHandler{},
		owners: map[protoreflect.FullName]func(any) string{},
		unique: map[string]aggregates.Unique{},
	}
}

func (d *definition) add(options []Option) {
	d.claimed = map[string]bool{}
	for i, o := range options {
		if o == nil {
			d.mistake("option %d is nil", i+1)
			continue
		}

		o.applyToAggregate(d)
	}
}

// given reports whether an option has received a function, and records a mistake if the function is nil.
func (d *definition) given(option string, isNil bool) bool {
	if isNil {
		d.mistake("the function of %s is nil", option)
	}

	return !isNil
}

func (d *definition) mistake(format string, args ...any) {
	d.mistakes = append(d.mistakes,
		fmt.Errorf("%w: aggregate %q: %s", event.ErrConfig, d.typ.Name, fmt.Sprintf(format, args...)))
}

// concrete reports whether m, the zero value of a type parameter, is of a generated type.
func (d *definition) concrete(option string, m proto.Message) bool {
	if m == nil {
		d.mistake("%s needs a generated type, such as *ticketv1.Opened, not proto.Message", option)
	}

	return m != nil
}

// claim reports whether this is the first option of its kind for a message.
func (d *definition) claim(option, kind string, m proto.Message) bool {
	if !d.concrete(option, m) {
		return false
	}

	key := kind + " " + string(nameOf(m))
	if d.claimed[key] {
		d.mistake("the %s is defined twice", key)
		return false
	}

	d.claimed[key] = true
	d.typ.Messages[string(nameOf(m))] = m.ProtoReflect().Type()
	return true
}

// fits reports whether a function takes the aggregate's state. The compiler cannot check that, because most options
// have none.
func (d *definition) fits(what string, state proto.Message) bool {
	fits := reflect.TypeOf(state) == reflect.TypeOf(d.state)
	if !fits {
		d.mistake("%s takes the state %T, but that of the aggregate is %T", what, state, d.state)
	}

	return fits
}

func (d *definition) index(command string) int {
	return slices.IndexFunc(d.commands, func(h handler) bool { return h.Type == command })
}

func (d *definition) handle(h handler, options []CommandOption) {
	h.Type = string(nameOf(h.message))
	h.Name = commandName(d.typ.Name, h.message)
	h.Public = true
	for _, o := range options {
		o.applyToCommand(&h)
	}

	if i := d.index(h.Type); i >= 0 {
		d.commands[i] = h
	} else {
		d.commands = append(d.commands, h)
	}
}

// build checks the options, and erases the aggregate's Go types. Its error joins all mistakes.
func build(name string, state proto.Message, layers [][]Option) (*aggregates.Type, error) {
	d := newDefinition(name, state)
	if !d.concrete("New", state) {
		return nil, d.mistakes[0]
	}

	for _, options := range layers {
		d.add(options)
	}

	d.check()
	t := &d.typ
	t.Funcs.Variants = d.allVariants()
	if d.mistakes != nil {
		return nil, errors.Join(d.mistakes...)
	}

	var commands, events []aggregates.Entry
	for _, h := range d.commands {
		t.Commands = append(t.Commands, h.Command)
		commands = append(commands, aggregates.Current(h.message))
	}

	for _, name := range slices.Sorted(maps.Keys(d.events)) {
		t.Events = append(t.Events, string(name))
		events = append(events, d.events[name].Entry)
		if d.events[name].apply != nil {
			t.Appended = append(t.Appended, string(name))
		}
		if d.events[name].retired {
			t.Retired = append(t.Retired, string(name))
		}
	}

	for _, field := range slices.Sorted(maps.Keys(d.unique)) {
		t.Unique = append(t.Unique, d.unique[field])
	}

	t.Codec = aggregates.Protobuf{
		Commands: aggregates.NewRegistry(commands...),
		Events:   aggregates.NewRegistry(events...),
		State:    state,
	}
	t.Funcs.Initial = func() any { return state.ProtoReflect().New().Interface() }
	t.Funcs.Copy = func(m any) any { return proto.Clone(m.(proto.Message)) }
	t.Funcs.Apply = func(state, e any) any {
		apply := d.events[nameOf(e)].apply
		if apply == nil {
			panic(aggregates.Unhandled(e))
		}

		apply(state, e)
		return state
	}
	t.Funcs.Owner = func(command any) string {
		if of := d.owners[nameOf(command)]; of != nil {
			return of(command)
		}

		return ""
	}
	return t, nil
}

// check finds the mistakes that concern more than one option.
func (d *definition) check() {
	d.checkName("the name", d.typ.Name)
	if d.typ.Plural != plural(d.typ.Name) {
		d.checkName("the plural", d.typ.Plural)
	}
	if d.typ.Version == 0 {
		d.mistake("its Version must be at least 1")
	}
	if len(d.commands) == 0 && d.mistakes == nil {
		d.mistake("it has no commands: add decider.Handle")
	}

	d.checkBoundary()
	named := map[string]string{}
	for _, h := range d.commands {
		d.checkName("the name of the command "+h.Type, h.Name)
		if other, taken := named[h.Name]; taken {
			d.mistake("the commands %s and %s are both named %q: add decider.Named to one", other, h.Type, h.Name)
		}

		named[h.Name] = h.Type
	}

	for _, old := range slices.Sorted(maps.Keys(d.events)) {
		d.checkUpcast(old)
	}

	for _, h := range d.commands {
		d.checkExample(h)
	}

	for _, command := range slices.Sorted(maps.Keys(d.owners)) {
		if d.index(string(command)) < 0 {
			d.mistake("Owner takes %s, which is not one of its commands", command)
		}
	}
}

// checkUpcast follows the upcasters that begin at an event type. The chain must end at a type with a handler.
func (d *definition) checkUpcast(old protoreflect.FullName) {
	next := d.events[old].next
	if next == "" {
		return
	}

	if _, known := d.events[next]; !known {
		d.mistake("%s is upcast to %s, which has no handler: add decider.Apply", old, next)
		return
	}

	chain := string(old)
	for range len(d.events) {
		chain += " → " + string(next)
		if next == old {
			d.mistake("the upcasters form a cycle (%s), so these events could never be read: "+
				"upcast to a new message type that has decider.Apply", chain)
			return
		}

		next = d.events[next].next
		if next == "" {
			return
		}
	}
}

// checkExample verifies that the example of a command can be decoded.
func (d *definition) checkExample(h handler) {
	if h.Example == "" {
		return
	}

	empty := h.message.ProtoReflect().New().Interface()
	if err := schemas.Unmarshal(schemas.ContentTypeJSON, []byte(h.Example), empty); err != nil {
		d.mistake("the Example of %s is not valid: %v", h.Type, err)
	}
}

// checkBoundary finds what needs a consistency boundary, and has none.
func (d *definition) checkBoundary() {
	if d.typ.Boundary != "" {
		d.checkName("the name of its boundary", d.typ.Boundary)
	} else if len(d.unique) > 0 {
		d.mistake("Unique needs all streams of a tenant on one partition: add decider.Boundary")
	}

	for _, h := range d.commands {
		switch {
		case h.Step && h.Transaction:
			d.mistake("the transaction %s cannot be a Step; another transaction can call its function", h.Type)
		case d.typ.Boundary == "" && (h.Step || h.Transaction):
			d.mistake("%s is a transaction or a step, which need a consistency boundary: add decider.Boundary", h.Type)
		}
	}
}

func (d *definition) checkName(what, name string) {
	if !validName.MatchString(name) {
		d.mistake("%s is %q; it must be up to 41 lower-case letters, digits and dashes, beginning with a letter",
			what, name)
	}
}

// allVariants returns the variants, the default first.
func (d *definition) allVariants() (all []aggregates.Variant) {
	for _, v := range append([]variant{{name: d.base}}, d.variants...) {
		d.checkName("the name of a variant", v.name)
		if slices.ContainsFunc(all, func(other aggregates.Variant) bool { return other.Name == v.name }) {
			d.mistake("the variant %q is defined twice; the aggregate's own handlers are %q (decider.BaseVariant)",
				v.name, d.base)
		}

		own := newDefinition(d.typ.Name, d.state)
		own.add(v.handlers)
		d.mistakes = append(d.mistakes, own.mistakes...)
		if own.mistakes == nil && len(own.commands) != len(v.handlers) {
			d.mistake("the variant %q can only have decider.Handle and decider.Transaction, because all variants "+
				"share events and state", v.name)
		}

		for _, h := range own.commands {
			if i := d.index(h.Type); i < 0 {
				d.mistake("the variant %q handles %s, which is not one of its commands", v.name, h.Type)
			} else if d.commands[i].Transaction != h.Transaction {
				d.mistake("%s must be a Transaction in all variants or in none, also in %q", h.Type, v.name)
			}
		}

		all = append(all, dispatch(v.name, slices.Concat(d.commands, own.commands)))
	}

	i := slices.IndexFunc(all, func(v aggregates.Variant) bool { return v.Name == cmp.Or(d.serves, d.base) })
	if i < 0 {
		d.mistake("the DefaultVariant %q is not one of its variants", d.serves)
		return nil
	}

	return slices.Concat(all[i:i+1], all[:i], all[i+1:])
}

// dispatch returns the variant that calls the handler of a command; the last, if there are several.
func dispatch(name string, handlers []handler) aggregates.Variant {
	byName := map[protoreflect.FullName]*handler{}
	for _, h := range handlers {
		byName[nameOf(h.message)] = &h
	}

	v := aggregates.Variant{
		Name:     name,
		Transact: func(tx *aggregates.Tx, body any) error { return byName[nameOf(body)].transact(tx, body) },
	}
	v.Decide = func(c event.Command, body, state any) ([]any, error) {
		h := byName[nameOf(body)]
		if h == nil {
			return nil, fmt.Errorf("%w: the command %s has no handler: add decider.Handle",
				event.ErrUnknownType, nameOf(body))
		}

		if h.Transaction {
			return nil, fmt.Errorf(
				"%w: the command %s is a transaction, which needs several streams: test it with "+
					"decidertest.NewStreams", event.ErrUnknownType, h.Type)
		}

		events, err := h.decide(Command(aggregates.MetadataOf(&c)), state, body)
		out := make([]any, len(events))
		for i, e := range events {
			out[i] = e
		}

		return out, err
	}
	return v
}
