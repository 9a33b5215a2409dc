package decidertest

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/inmemory"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Aggregate is a *decider.Aggregate with any type of state. Other implementations are not supported.
type Aggregate interface {
	Name() string
	Err() error
}

// erasedType returns the engines' form of an aggregate. It fails the test if the aggregate is invalid.
func erasedType(t TB, aggregate Aggregate) *aggregates.Type {
	t.Helper()
	definition, ok := aggregate.(aggregates.Definition)
	if !ok {
		t.Fatalf("%T is not a *decider.Aggregate", aggregate)
	}

	typ, err := aggregates.TypeOf(definition)
	if err != nil {
		t.Fatalf("%v", err)
	}

	return typ
}

// Streams is a scenario with several streams of one tenant in a consistency boundary. Use it to test transactions and
// unique constraints. It is immutable: its methods return a new scenario.
//
//	decidertest.NewStreams(t, school.Students, school.Courses).
//		Given(school.Courses, "go", &schoolv1.CourseOpened{Capacity: 1}).
//		Do(school.Students, "ada", &schoolv1.Enrol{Course: "go"}).
//		When(school.Students, "bob", &schoolv1.Enrol{Course: "go"}).
//		ThenRejected("course_full")
type Streams struct {
	t      TB
	states *inmemory.Streams
	// histories contains the events of each stream.
	histories map[event.Address][]proto.Message
}

// NewStreams starts a scenario without events. Pass the same aggregates that the application uses, including their
// transactions. NewStreams fails the test if an aggregate is invalid.
func NewStreams(t TB, all ...Aggregate) *Streams {
	t.Helper()
	var types []*aggregates.Type
	for _, a := range all {
		typ := erasedType(t, a)
		checkUpcasters(t, typ)
		types = append(types, typ)
	}

	logs, err := aggregates.PartialLogs(types)
	if err != nil {
		t.Fatalf("%v", err)
	}

	return &Streams{t: t, states: inmemory.NewStreams(logs), histories: map[event.Address][]proto.Message{}}
}

// typeOf returns the type with the same name that was passed to NewStreams. That type may have more options than a.
func (s *Streams) typeOf(a Aggregate) *aggregates.Type {
	s.t.Helper()
	name := erasedType(s.t, a).Name
	typ := s.states.Type(name)
	if typ == nil {
		s.t.Fatalf("the aggregate %s was not passed to NewStreams", name)
	}

	return typ
}

// Given returns a scenario with additional past events in one stream, oldest first.
func (s *Streams) Given(a Aggregate, id event.StreamID, events ...proto.Message) *Streams {
	s.t.Helper()
	return s.withEvents([]Events{In(a, id, events...)})
}

func (s *Streams) withEvents(all []Events) *Streams {
	s.t.Helper()
	next := &Streams{t: s.t, states: s.states.Clone(), histories: maps.Clone(s.histories)}
	for _, in := range all {
		t := s.typeOf(in.aggregate)
		address := t.At("", in.id)
		state := next.states.Load(address)
		for _, e := range in.events {
			current, err := upcast(t, e)
			if err != nil {
				s.t.Fatalf("%s: %v", t.Name, err)
			}

			state.State = t.Evolve(state.State, current)
			state.Version++
			next.histories[address] = append(slices.Clip(next.histories[address]), e)
			checkErasure(s.t, t, in.id, next.histories[address])
		}

		next.states.Store(address, state)
	}

	return next
}

// StateOf returns the state of a stream in a scenario.
func StateOf[S proto.Message](s *Streams, a *decider.Aggregate[S], id event.StreamID) S {
	s.t.Helper()
	return aggregates.Unmarked(s.states.Load(s.typeOf(a).At("", id)).State).(S)
}

// Events are consecutive events of one stream. Create them with [In].
type Events struct {
	aggregate Aggregate
	id        event.StreamID
	events    []proto.Message
}

// In describes the events that a test expects in one stream. Pass the result to [Outcome.Then].
func In(a Aggregate, id event.StreamID, events ...proto.Message) Events {
	return Events{aggregate: a, id: id, events: asRecorded(a, id, events)}
}

// When decides a command or a transaction as the processor would. It checks the validation rules of the schema, rejects
// a [decider.Step] that is sent by itself, and checks unique constraints at the end. It also verifies that the handlers
// are pure. Apart from the stream, the command is the same as in [Scenario.When].
func (s *Streams) When(a Aggregate, id event.StreamID, body proto.Message) *Outcome {
	s.t.Helper()
	c := defaultCommand
	c.Stream = id
	return s.WhenCommand(a, Command{CommandInfo: c, Body: body})
}

// WhenCommand is like [Streams.When], but uses the fields of c, including its Stream. It overwrites Aggregate and
// Version.
func (s *Streams) WhenCommand(a Aggregate, c Command) *Outcome {
	s.t.Helper()
	t := s.typeOf(a)
	handler := "the handler of " + codec.Name(c.Body)
	before := proto.Clone(c.Body)
	states := s.cloneStates()
	decision := s.decide(t, c)
	first, again := s.outcomeOf(decision), s.outcomeOf(s.decide(t, c))
	requireEqual(s.t, handler+" changed the command (-before +after)", before, c.Body)
	requireEqual(s.t, handler+" changed a state (-before +after)", states, s.cloneStates())
	requireEqual(s.t, handler+" is not pure: the second call had other events (-first +second)",
		s.flatten(first.events), s.flatten(again.events))
	if fmt.Sprint(first.err) != fmt.Sprint(again.err) {
		s.t.Fatalf("%s is not pure: it returned first %v, then %v", handler, first.err, again.err)
	}

	checkCopies(s.t, c.Body, changesOf(decision), first.err)
	checkDecisionAfterErasures(s.t, c.Body, erasuresIn(decision), func(forgotten *decider.Forgotten) businessResult {
		erased := s.erased(forgotten).decide(t, c)
		if rejection, ok := errors.AsType[*event.Rejection](erased.Err); ok && rejection.Code == wire.CodeNotUnique {
			erased.Err = nil // An erasure may free a unique value.
		}

		return businessResultOf(changesOf(erased), erased.Err)
	})
	return first
}

// erasuresIn returns the erasures that can change the streams that a decision has used.
func erasuresIn(decision inmemory.Decision) (erasures []*decider.Forgotten) {
	for _, stream := range decision.Streams {
		if stream.Type.Personal {
			erasures = append(erasures, personal.ErasuresOf(stream.ID, stream.Before.State.(proto.Message))...)
		}
	}

	return erasures
}

// erased returns the scenario after an erasure in all streams. A nil erasure changes nothing.
func (s *Streams) erased(forgotten *decider.Forgotten) *Streams {
	if forgotten == nil {
		return s
	}

	next := &Streams{t: s.t, states: s.states.Clone()}
	for address, snapshot := range s.states.All() {
		snapshot.State = cleared(snapshot.State.(proto.Message), personal.ForStream(forgotten, address.Stream))
		next.states.Store(address, snapshot)
	}

	return next
}

// Do is like [Streams.When], but fails the test unless the command is accepted. It returns the scenario after the
// command.
func (s *Streams) Do(a Aggregate, id event.StreamID, body proto.Message) *Streams {
	s.t.Helper()
	return s.When(a, id, body).requireAccepted()
}

func (s *Streams) cloneStates() map[string]proto.Message {
	out := map[string]proto.Message{}
	for at, state := range s.states.All() {
		out[at.String()] = proto.Clone(state.State.(proto.Message))
	}

	return out
}

// decide decides a command, without changing the scenario.
func (s *Streams) decide(typ *aggregates.Type, c Command) inmemory.Decision {
	s.t.Helper()
	command := aggregates.HandlerCommand(c.CommandInfo).Command()
	command.Type = codec.Name(c.Body)
	command.Aggregate = typ.Name
	command.Boundary = typ.Boundary
	if _, isKnown := typ.CommandOf(command.Type); !isKnown {
		s.t.Fatalf("%s has no command %s; a transaction is a command of the result of With, which NewStreams must get",
			typ.Name, command.Type)
	}

	return s.states.Decide(&command, c.Body, c.RecordedTime)
}

func (s *Streams) outcomeOf(decision inmemory.Decision) *Outcome {
	s.t.Helper()
	outcome := &Outcome{streams: s, err: decision.Err}
	if decision.Err != nil {
		return outcome
	}

	for _, e := range decision.Events {
		// In would complete a deletion for the second time: the decision has its events as they are recorded.
		outcome.events = append(outcome.events, Events{
			aggregate: newBuiltAggregate(e.Stream.Type),
			id:        e.Stream.ID,
			events:    []proto.Message{e.Body.(proto.Message)},
		})
	}

	s.withEvents(outcome.events) // checks the erasure of the new events
	return outcome
}

// changesOf returns the streams that a decision has used.
func changesOf(decision inmemory.Decision) []streamChange {
	var changes []streamChange
	for _, stream := range decision.Streams {
		change := streamChange{typ: stream.Type, id: stream.ID, before: stream.Before.State.(proto.Message)}
		for _, e := range decision.Events {
			if e.Stream == stream {
				change.events = append(change.events, e.Body.(proto.Message))
			}
		}

		changes = append(changes, change)
	}

	return changes
}

// builtAggregate is an Aggregate for a type whose Go types have already been erased.
type builtAggregate struct {
	aggregates.Holder
	name string
}

func newBuiltAggregate(typ *aggregates.Type) builtAggregate {
	return builtAggregate{Holder: aggregates.NewHolder(typ, nil), name: typ.Name}
}

func (b builtAggregate) Name() string { return b.name }
func (b builtAggregate) Err() error   { return nil }

// flatEvent is an event with the name of its stream, for use in diffs.
type flatEvent struct {
	Stream string
	Event  proto.Message
}

func (s *Streams) flatten(all []Events) (out []flatEvent) {
	for _, in := range all {
		for _, e := range in.events {
			out = append(out, flatEvent{s.typeOf(in.aggregate).Name + "/" + string(in.id), e})
		}
	}

	return out
}

// Outcome is the result of a command in a scenario of several streams.
type Outcome struct {
	streams *Streams
	events  []Events
	err     error
}

func (o *Outcome) requireAccepted() *Streams {
	o.streams.t.Helper()
	if o.err != nil {
		o.streams.t.Fatalf("the command was refused: %v", o.err)
	}

	return o.streams.withEvents(o.events)
}

// Then checks that the command caused exactly the given events, in this order. It returns a new scenario that includes
// the events. Without arguments, Then checks that the command was accepted and caused no events.
func (o *Outcome) Then(want ...Events) *Streams {
	s := o.streams
	s.t.Helper()
	next := o.requireAccepted()
	if diff := diff(s.flatten(want), s.flatten(o.events)); diff != "" {
		s.t.Errorf("unexpected events (-want +got):\n%s", diff)
	}

	return next
}

// ThenRejected checks that the command was refused with the given code and a non-empty message. Besides a rejection by
// a handler, that includes the refusals by cqrsflow itself, such as "invalid_command" and "not_unique". It returns the
// unchanged scenario.
func (o *Outcome) ThenRejected(code string) *Streams {
	o.streams.t.Helper()
	checkRejected(o.streams.t, o.err, len(o.events), code)
	return o.streams
}
