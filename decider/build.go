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
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/prepared"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// definition collects the options of an aggregate.
type definition struct {
	typ      aggregates.Type
	state    proto.Message
	commands []handler // in the order of the options
	events   map[protoreflect.FullName]eventHandler
	unique   map[string]uniqueConstraint
	variants []variant
	// relations contains the relations by name. assignments contains the Assigns options by command and relation.
	relations   map[string]aggregates.Relation
	assignments map[string]map[string]assignment
	// baseVariant is the name of the variant that consists of commands. defaultVariant is the name of the variant that
	// decides by default. If it is empty, the base variant is the default.
	baseVariant, defaultVariant string
	// registered contains the messages that the current call of New or With has defined, to detect duplicates.
	registered map[string]bool
	mistakes   []error
}

// handler is the definition of one command.
type handler struct {
	aggregates.Command
	message proto.Message
	// creates is set by the option Creates.
	creates bool
	// Exactly one of decide and transact is set.
	decide   func(c CommandInfo, state, command any) (Events, error)
	transact func(tx *aggregates.Tx, command any) error
}

// eventHandler is the definition of one event type. A current type has apply. An old type has next, the name of the
// type that it is upcast to.
type eventHandler struct {
	aggregates.Entry
	apply func(state, e any)
	next  protoreflect.FullName
	// retired is set by Retire, and refusal by Refusal.
	retired, refusal bool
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
		typ:         typ,
		state:       state,
		baseVariant: "v1",
		events:      map[protoreflect.FullName]eventHandler{},
		relations:   map[string]aggregates.Relation{},
		assignments: map[string]map[string]assignment{},
		unique:      map[string]uniqueConstraint{},
	}
}

func (d *definition) applyOptions(options []Option) {
	d.registered = map[string]bool{}
	for i, option := range options {
		if option == nil {
			d.addMistake("option %d is nil", i+1)
			continue
		}

		option.applyToAggregate(d)
	}
}

// requireFunc reports whether an option has received a function. If not, it records a mistake.
func (d *definition) requireFunc(option string, isNil bool) bool {
	if isNil {
		d.addMistake("the function of %s is nil", option)
	}

	return !isNil
}

func (d *definition) addMistake(format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	d.mistakes = append(d.mistakes, fmt.Errorf("%w: aggregate %q: %s", event.ErrConfig, d.typ.Name, message))
}

// requireGeneratedType reports whether m, the zero value of a type parameter, has a generated type rather than an
// interface type. If not, it records a mistake.
func (d *definition) requireGeneratedType(option string, m proto.Message) bool {
	if m == nil {
		d.addMistake("%s needs a generated type, such as *ticketv1.Opened, not proto.Message", option)
	}

	return m != nil
}

// register adds a message type to the aggregate, and reports whether it succeeded. It records a mistake if the message
// already has an option of the same kind.
func (d *definition) register(option, kind string, m proto.Message) bool {
	if !d.requireGeneratedType(option, m) {
		return false
	}

	key := kind + " " + string(nameOf(m))
	if d.registered[key] {
		d.addMistake("the %s is defined twice", key)
		return false
	}

	d.registered[key] = true
	d.typ.Messages[string(nameOf(m))] = m.ProtoReflect().Type()
	return true
}

// requireStateType reports whether an option's function takes the aggregate's state. If not, it records a mistake. The
// compiler cannot check this: Option has no type parameter, because most options do not involve the state.
func (d *definition) requireStateType(what string, state proto.Message) bool {
	fits := reflect.TypeOf(state) == reflect.TypeOf(d.state)
	if !fits {
		d.addMistake("%s takes the state %T, but the aggregate's state is %T", what, state, d.state)
	}

	return fits
}

// commandIndex returns the index in d.commands of the command with the given wire name, or -1.
func (d *definition) commandIndex(command string) int {
	return slices.IndexFunc(d.commands, func(h handler) bool { return h.Type == command })
}

// addCommand adds a command, or replaces an earlier handler of the same command.
func (d *definition) addCommand(h handler, options []CommandOption) {
	h.Type = string(nameOf(h.message))
	h.Name = commandName(d.typ.Name, h.message)
	h.Public = true
	for _, option := range options {
		option.applyToCommand(&h)
	}

	if i := d.commandIndex(h.Type); i >= 0 {
		d.commands[i] = h
	} else {
		d.commands = append(d.commands, h)
	}
}

// build checks the options, and erases the aggregate's Go types. Its error joins all mistakes.
func build(name string, state proto.Message, layers [][]Option) (*aggregates.Type, error) {
	d := newDefinition(name, state)
	if !d.requireGeneratedType("New", state) {
		return nil, d.mistakes[0]
	}

	for _, options := range layers {
		d.applyOptions(options)
	}

	d.check()
	d.addErasure()
	d.addDeletion()
	d.checkRecords()
	d.typ.Funcs.Variants = d.buildVariants()
	if d.mistakes != nil {
		return nil, errors.Join(d.mistakes...)
	}

	d.setMessages()
	d.setFuncs()
	d.setRelations()
	return &d.typ, nil
}

// setMessages copies the commands, events and unique constraints into d.typ, and creates its codec.
func (d *definition) setMessages() {
	typ := &d.typ
	var commands, events []aggregates.Entry
	for _, h := range d.commands {
		h.Prepared = prepared.Fingerprint(h.message.ProtoReflect().Descriptor())
		typ.Commands = append(typ.Commands, h.Command)
		commands = append(commands, aggregates.Current(h.message))
	}

	for _, name := range slices.Sorted(maps.Keys(d.events)) {
		typ.Events = append(typ.Events, string(name))
		events = append(events, d.events[name].Entry)
		if d.events[name].apply != nil {
			typ.Appended = append(typ.Appended, string(name))
		}
		if d.events[name].retired {
			typ.Retired = append(typ.Retired, string(name))
		}
		if d.currentHandler(name).refusal {
			typ.Refusals = append(typ.Refusals, string(name))
		}
	}

	for _, field := range slices.Sorted(maps.Keys(d.unique)) {
		typ.Unique = append(typ.Unique, d.unique[field].Unique)
	}

	typ.Codec = aggregates.Protobuf{
		Commands: aggregates.NewRegistry(commands...),
		Events:   aggregates.NewRegistry(events...),
		State:    d.state,
	}
}

// currentHandler returns the handler of an event type, or of the type to which it is finally upcast.
func (d *definition) currentHandler(name protoreflect.FullName) eventHandler {
	for d.events[name].next != "" {
		name = d.events[name].next
	}

	return d.events[name]
}

// setFuncs sets the functions of d.typ that do not depend on the variant.
func (d *definition) setFuncs() {
	typ := &d.typ
	typ.Funcs.Initial = func() any {
		state := d.state.ProtoReflect().New().Interface()
		if len(typ.Refusals) > 0 {
			aggregates.SetAbsent(state)
		}

		return state
	}
	typ.Funcs.Copy = func(m any) any { return codec.Clone(m.(proto.Message)) }
	typ.Funcs.Apply = func(state, e any) any {
		apply := d.events[nameOf(e)].apply
		if apply == nil {
			panic(aggregates.Unhandled(e))
		}

		if len(typ.Refusals) > 0 && aggregates.IsAbsent(state) {
			if !typ.Creates(string(nameOf(e))) {
				return state
			}

			proto.Reset(state.(proto.Message))
		}

		if !aggregates.IsDeleted(state) { // an imported history can have events after a deletion
			apply(state, e)
		}

		return state
	}
}

// check finds the mistakes that concern more than one option.
func (d *definition) check() {
	d.checkName("the name", d.typ.Name)
	if d.typ.Plural != plural(d.typ.Name) {
		d.checkName("the plural", d.typ.Plural)
	}
	if d.typ.Version == 0 {
		d.addMistake("its Version must be at least 1")
	}
	if len(d.commands) == 0 && d.mistakes == nil {
		d.addMistake("it has no commands: add decider.Handle")
	}

	d.checkBoundary()
	d.checkSchemas()
	typeByName := map[string]string{}
	for _, h := range d.commands {
		d.checkName("the name of the command "+h.Type, h.Name)
		if other, taken := typeByName[h.Name]; taken {
			d.addMistake("the commands %s and %s are both named %q: add decider.Named to one", other, h.Type, h.Name)
		}

		typeByName[h.Name] = h.Type
	}

	for _, old := range slices.Sorted(maps.Keys(d.events)) {
		d.checkUpcast(old)
	}

	for _, h := range d.commands {
		d.checkExample(h)
	}

	d.checkRelations()
}

// checkUpcast follows the upcasters that begin at an event type. The chain must end at a type with a handler.
func (d *definition) checkUpcast(old protoreflect.FullName) {
	next := d.events[old].next
	if next == "" {
		return
	}

	if _, known := d.events[next]; !known {
		d.addMistake("%s is upcast to %s, which has no handler: add decider.Apply", old, next)
		return
	}

	chain := string(old)
	for range len(d.events) {
		chain += " → " + string(next)
		if next == old {
			d.addMistake("the upcasters form a cycle (%s), so these events could never be read: "+
				"upcast to a new message type that has decider.Apply", chain)
			return
		}

		next = d.events[next].next
		if next == "" {
			return
		}
	}
}

// checkExample verifies that a caller could send the example of a command.
func (d *definition) checkExample(h handler) {
	if h.Example == "" {
		return
	}

	example := h.message.ProtoReflect().New().Interface()
	if err := codec.Unmarshal(codec.ContentTypeJSON, []byte(h.Example), example); err != nil {
		d.addMistake("the Example of %s is not valid: %v", h.Type, err)
		return
	}

	if path := prepared.FindSet(example); path != "" {
		d.addMistake("the Example of %s has the prepared field %s, which callers cannot set", h.Type, path)
	}
}

// checkBoundary verifies the boundary's name, and that the aggregate has a boundary if its options require one.
func (d *definition) checkBoundary() {
	if d.typ.Boundary != "" {
		d.checkName("the name of its boundary", d.typ.Boundary)
	}

	d.checkUniqueScopes()
	for _, h := range d.commands {
		switch {
		case h.Step && h.Transaction:
			d.addMistake("the transaction %s cannot be a Step; another transaction can call its function", h.Type)
		case d.typ.Boundary == "" && (h.Step || h.Transaction):
			d.addMistake("%s is a transaction or a step, which need a consistency boundary: add decider.Boundary",
				h.Type)
		}
	}
}

func (d *definition) checkName(what, name string) {
	if !validName.MatchString(name) {
		d.addMistake("%s is %q; it must be up to 41 lower-case letters, digits and dashes, beginning with a letter",
			what, name)
	}
}

// buildVariants returns all variants, with the default variant first.
func (d *definition) buildVariants() []aggregates.Variant {
	var all []aggregates.Variant
	indexOf := func(name string) int {
		return slices.IndexFunc(all, func(v aggregates.Variant) bool { return v.Name == name })
	}

	base := variant{name: d.baseVariant}
	for _, v := range append([]variant{base}, d.variants...) {
		d.checkName("the name of a variant", v.name)
		if indexOf(v.name) >= 0 {
			d.addMistake("the variant %q is defined twice; the aggregate's own handlers are %q (decider.BaseVariant)",
				v.name, d.baseVariant)
		}

		overrides := d.variantHandlers(v)
		all = append(all, d.newDispatcher(v.name, slices.Concat(d.commands, overrides)))
	}

	i := indexOf(cmp.Or(d.defaultVariant, d.baseVariant))
	if i < 0 {
		d.addMistake("the DefaultVariant %q is not one of its variants", d.defaultVariant)
		return nil
	}

	return slices.Concat(all[i:i+1], all[:i], all[i+1:])
}

// variantHandlers returns the handlers of a variant, and verifies that each replaces a handler of the aggregate.
func (d *definition) variantHandlers(v variant) []handler {
	overrides := newDefinition(d.typ.Name, d.state)
	overrides.applyOptions(v.handlers)
	d.mistakes = append(d.mistakes, overrides.mistakes...)
	if overrides.mistakes == nil && len(overrides.commands) != len(v.handlers) {
		d.addMistake("the variant %q can only have decider.Handle and decider.Transaction, because all variants "+
			"share events and state", v.name)
	}

	for _, h := range overrides.commands {
		switch i := d.commandIndex(h.Type); {
		case i < 0:
			d.addMistake("the variant %q handles %s, which is not one of its commands", v.name, h.Type)
		case h.Records || d.commands[i].Records:
			d.addMistake("the variant %q cannot replace or add decider.Records for %s: replace the transaction",
				v.name, h.Type)
		case d.commands[i].Transaction != h.Transaction:
			d.addMistake("%s must be a Transaction in all variants or in none, also in %q", h.Type, v.name)
		}
	}

	return overrides.commands
}

// newDispatcher returns a variant that passes each command to its handler. If a command has several handlers, the last
// handler is used.
func (d *definition) newDispatcher(name string, handlers []handler) aggregates.Variant {
	byName := map[protoreflect.FullName]*handler{}
	for _, h := range handlers {
		byName[nameOf(h.message)] = &h
	}

	guard := d.newErasureGuard()
	dispatcher := aggregates.Variant{
		Name:     name,
		Transact: func(tx *aggregates.Tx, body any) error { return byName[nameOf(body)].transact(tx, body) },
	}
	dispatcher.Decide = func(c wire.Command, body, state any) ([]any, error) {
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

		// The erasure of a subject must succeed in all of the subject's streams.
		if aggregates.IsDeleted(state) && h.Type != personal.ForgetType {
			return nil, aggregates.RejectDeleted(d.typ.Name, c.Stream)
		}

		// A refusal can have personal data, so an erasure needs the real version.
		if aggregates.IsAbsent(state) && h.Type != personal.ForgetType {
			c.Version = 0
			state = aggregates.Unmarked(state)
		}

		events, err := h.decide(CommandInfo(aggregates.HandlerCommandOf(&c)), state, body)
		if err == nil {
			events, err = d.typ.CompleteDeletion(events)
		}

		recorded := make([]any, len(events))
		for i, e := range events {
			recorded[i] = asRecorded(c.Stream, e)
		}

		if err == nil {
			if err := guard.check(c.Stream, state, recorded); err != nil {
				return nil, err
			}
		}

		return recorded, err
	}
	return dispatcher
}
