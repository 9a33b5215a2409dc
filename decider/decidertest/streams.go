package decidertest

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/schemas"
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

// Streams is a scenario with the streams of a consistency boundary, in one tenant, for transactions and unique fields.
// It is immutable: its methods return another one.
//
//	decidertest.NewStreams(t, school.Students, school.Courses).
//		Given(school.Courses, "go", &schoolv1.CourseOpened{Capacity: 1}).
//		Do(school.Students, "ada", &schoolv1.Enrol{Course: "go"}).
//		When(school.Students, "bob", &schoolv1.Enrol{Course: "go"}).
//		ThenRejected("course_full")
type Streams struct {
	t      TB
	types  []*aggregates.Type
	states map[event.Address]aggregates.Snapshot
}

// NewStreams starts a scenario without events. Pass the aggregates as the program gets them, that is, with their
// transactions. It fails the test if one is invalid.
func NewStreams(t TB, all ...Aggregate) *Streams {
	t.Helper()
	s := &Streams{t: t}
	for _, a := range all {
		s.types = append(s.types, erasedType(t, a))
	}

	return s
}

func (s *Streams) named(name string) *aggregates.Type {
	if i := slices.IndexFunc(s.types, func(t *aggregates.Type) bool { return t.Name == name }); i >= 0 {
		return s.types[i]
	}

	return nil
}

// typeOf returns the scenario's own version of an aggregate.
func (s *Streams) typeOf(a Aggregate) *aggregates.Type {
	s.t.Helper()
	t := erasedType(s.t, a)
	if s.named(t.Name) == nil {
		s.t.Fatalf("the aggregate %s was not passed to NewStreams", t.Name)
	}

	return s.named(t.Name)
}

func (s *Streams) load(t *aggregates.Type, id event.StreamID) aggregates.Snapshot {
	if state, ok := s.states[t.At("", id)]; ok {
		return state
	}

	return t.EmptySnapshot()
}

// Given adds events that have happened in a stream, oldest first.
func (s *Streams) Given(a Aggregate, id event.StreamID, events ...proto.Message) *Streams {
	s.t.Helper()
	return s.after([]Events{In(a, id, events...)})
}

func (s *Streams) after(all []Events) *Streams {
	s.t.Helper()
	next := &Streams{t: s.t, types: s.types, states: map[event.Address]aggregates.Snapshot{}}
	maps.Copy(next.states, s.states)
	for _, in := range all {
		t := s.typeOf(in.aggregate)
		state := next.load(t, in.id)
		for _, e := range in.events {
			if !slices.Contains(t.Appended, schemas.Name(e)) {
				s.t.Fatalf("%s: %v", t.Name, aggregates.Unhandled(e))
			}

			state.State = t.Evolve(state.State, e)
			state.Version = state.Version + 1
		}

		next.states[t.At("", in.id)] = state
	}

	return next
}

// StateOf returns the state of a stream in a scenario.
func StateOf[S proto.Message](s *Streams, a *decider.Aggregate[S], id event.StreamID) S {
	s.t.Helper()
	return s.load(s.typeOf(a), id).State.(S)
}

// Events are adjacent events of one stream. Create them with In.
type Events struct {
	aggregate Aggregate
	id        event.StreamID
	events    []proto.Message
}

// In returns events of a stream, for [Outcome.Then].
func In(a Aggregate, id event.StreamID, events ...proto.Message) Events { return Events{a, id, events} }

// When decides a command or a transaction as the processor would: it checks the rules of its schema, refuses a
// decider.Step, and checks unique fields at the end. It also checks that the handlers are pure. The metadata is as in
// [Scenario.When].
func (s *Streams) When(a Aggregate, id event.StreamID, body proto.Message) *Outcome {
	s.t.Helper()
	c := metadata
	c.Stream = id
	return s.WhenCommand(a, Command{Command: c, Body: body})
}

// WhenCommand is like When, but the test sets the command's metadata, including its Stream.
func (s *Streams) WhenCommand(a Aggregate, c Command) *Outcome {
	s.t.Helper()
	t := s.typeOf(a)
	c.Aggregate = t.Name
	c.Version = s.load(t, c.Stream).Version
	handler := "the handler of " + schemas.Name(c.Body)
	before := proto.Clone(c.Body)
	states := s.clone()
	first, again := s.decide(t, c), s.decide(t, c)
	same(s.t, handler+" changed the command (-before +after)", before, c.Body)
	same(s.t, handler+" changed a state (-before +after)", states, s.clone())
	same(s.t, handler+" is not pure: the second call had other events (-first +second)",
		s.flat(first.events), s.flat(again.events))
	if fmt.Sprint(first.err) != fmt.Sprint(again.err) {
		s.t.Fatalf("%s is not pure: it returned first %v, then %v", handler, first.err, again.err)
	}

	return first
}

// Do is When for a command that must be accepted. It returns the scenario after it.
func (s *Streams) Do(a Aggregate, id event.StreamID, body proto.Message) *Streams {
	s.t.Helper()
	return s.When(a, id, body).accepted()
}

func (s *Streams) clone() map[string]proto.Message {
	out := map[string]proto.Message{}
	for at, state := range s.states {
		out[at.String()] = proto.Clone(state.State.(proto.Message))
	}

	return out
}

func (s *Streams) decide(t *aggregates.Type, c Command) *Outcome {
	s.t.Helper()
	o := &Outcome{streams: s}
	command := aggregates.Metadata(c.Command).Command()
	command.Type = schemas.Name(c.Body)
	command.Boundary = t.Boundary
	tx := &aggregates.Tx{
		Command: command,
		Member: func(name string) *aggregates.Type {
			if m := s.named(name); m != nil && m.Log() == t.Log() {
				return m
			}

			return nil
		},
		Load: func(t *aggregates.Type, id event.StreamID) (aggregates.Snapshot, error) { return s.load(t, id), nil },
	}
	switch kind, known := t.CommandOf(command.Type); {
	case !known:
		s.t.Fatalf(
			"%s has no command %s; a transaction is a command of the result of With, which NewStreams must get",
			t.Name, command.Type)
	case kind.Step:
		o.err = event.Reject("step_only", "%s is only a step of transactions", command.Type)
	case len(schemas.Validate(c.Body)) > 0:
		o.err = event.Reject(aggregates.CodeInvalid, "it violates the rules of its schema: %+v",
			schemas.Validate(c.Body))
	case kind.Transaction:
		o.err = tx.Run(c.Body)
	default:
		_, o.err = tx.Do(t.Name, c.Stream, c.Body)
	}

	if o.err != nil {
		return o
	}

	for _, e := range tx.Events {
		o.events = append(o.events, In(newBuiltAggregate(e.Stream.Type), e.Stream.ID, e.Body.(proto.Message)))
	}

	o.err = s.after(o.events).duplicate(tx.Streams)
	if o.err != nil {
		o.events = nil
	}

	return o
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

// duplicate returns a rejection if one of the streams has a new value that another stream has, too.
func (s *Streams) duplicate(changed []*aggregates.TxStream) error {
	for _, own := range changed {
		had := own.Type.Claims(own.Before.State)
		for claim := range own.Type.Claims(own.State) {
			for at, other := range s.states {
				if !had[claim] && at.Aggregate == own.Type.Name && at.Stream != own.ID &&
					own.Type.Claims(other.State)[claim] {
					return event.Reject(aggregates.CodeNotUnique,
						"a unique field of %s/%s has the value of another stream", own.Type.Name, own.ID)
				}
			}
		}
	}

	return nil
}

// flatEvent is an event with its stream, as a difference shows it.
type flatEvent struct {
	Stream string
	Event  proto.Message
}

func (s *Streams) flat(all []Events) (out []flatEvent) {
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

func (o *Outcome) accepted() *Streams {
	o.streams.t.Helper()
	if o.err != nil {
		o.streams.t.Fatalf("the command was not accepted: %v", o.err)
	}

	return o.streams.after(o.events)
}

// Then checks that the command caused exactly these events, in this order, and returns the scenario after them. Without
// arguments, it must have been accepted without events.
func (o *Outcome) Then(want ...Events) *Streams {
	s := o.streams
	s.t.Helper()
	next := o.accepted()
	if diff := diff(s.flat(want), s.flat(o.events)); diff != "" {
		s.t.Errorf("unexpected events (-want +got):\n%s", diff)
	}

	return next
}

// ThenRejected checks that the command was rejected with this code and a message, and returns the unchanged scenario.
func (o *Outcome) ThenRejected(code string) *Streams {
	o.streams.t.Helper()
	rejected(o.streams.t, o.err, len(o.events), code)
	return o.streams
}
