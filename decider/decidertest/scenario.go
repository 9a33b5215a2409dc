// Package decidertest tests aggregates in memory, without Kafka or a database.
//
// A scenario starts with past events, sends a command, and checks the result:
//
//	decidertest.Given(t, ticket.Aggregate, &ticketv1.Opened{}).
//		When(&ticketv1.Close{}).
//		Then(&ticketv1.Closed{})
//
// The package offers four kinds of tests:
//
//   - [Given] starts a scenario with one stream.
//   - [NewStreams] starts a scenario with several streams, to test transactions and unique constraints.
//   - [Laws] checks the properties that every aggregate must have, for any sequence of commands.
//   - [GoldenFolds] detects changes to the state that require a new [decider.Version].
//
// Scenarios and Laws also verify that handlers are pure. A command handler must not modify its arguments, and every
// handler must return the same result when it is called again. An event without a handler fails the test.
//
// If an aggregate has personal fields, they also search for personal data that an erasure would miss:
//
//   - After each event, erasing a subject in the state must give the same result as folding the events with the
//     subject's fields emptied. The same applies to upcasters. No function may panic because such a field is empty.
//   - A command handler must not copy a personal text into an unmarked field, a field of another subject, an ID or a
//     rejection.
//
// They also verify that an erasure changes no decision apart from its personal fields, and no attribute or relation.
//
// [IgnoreLeaks] and [AllowErasureEffects] make exceptions.
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/personal-data.md describes the limits of these checks.
package decidertest

import (
	"errors"
	"slices"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// TB is the subset of testing.TB that this package uses. The type rapid.T also implements it.
type TB interface {
	Helper()
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// Command combines a [decider.CommandInfo] with its message, Body.
type Command struct {
	decider.CommandInfo
	Body proto.Message
}

// Decide calls [decider.Aggregate.Decide] with c.CommandInfo and c.Body. Use it in tests that inspect the result
// directly.
func Decide[S proto.Message](a *decider.Aggregate[S], c Command, state S) (decider.Events, error) {
	return a.Decide(c.CommandInfo, state, c.Body)
}

// Scenario is one stream with a history of events. Create it with [Given]. A Scenario is immutable, so a test can try
// several commands on the same history.
type Scenario[S proto.Message] struct {
	t         TB
	aggregate *decider.Aggregate[S]
	// stream is the stream of the latest command.
	stream event.StreamID
	events []proto.Message
	// states contains the initial state, followed by the state after each event.
	states []S
}

// Given starts a scenario with past events, oldest first. Pass no events for a stream that does not exist yet. Given
// fails the test if the aggregate is invalid or an event has no handler.
//
// Events of old types are upcast. To erase personal data, pass decider.Forget(subject) or decider.ForgetAll(). The
// empty subject stands for the stream.
func Given[S proto.Message](t TB, aggregate *decider.Aggregate[S], events ...proto.Message) *Scenario[S] {
	t.Helper()
	s := &Scenario[S]{t: t, aggregate: aggregate, stream: defaultCommand.Stream}
	if err := aggregate.Err(); err != nil {
		t.Fatalf("%v", err)
	}

	checkUpcasters(t, aggregates.MustTypeOf(aggregate))
	s.states = append(s.states, aggregate.Fold())
	s.extend(events)
	return s
}

func (s *Scenario[S]) extend(events []proto.Message) {
	s.t.Helper()
	for _, e := range asRecorded(s.aggregate, s.stream, events) {
		s.states = append(s.states, evolve(s.t, s.aggregate, s.State(), e))
		s.events = append(s.events, e)
		checkErasure(s.t, aggregates.MustTypeOf(s.aggregate), s.stream, s.events)
	}
}

// When decides a command on the current state. The command's ID, stream and times have fixed, arbitrary values. Use
// [Scenario.WhenCommand] to set them.
//
// As in production, a command that violates the validation rules of its schema does not reach its handler. It is
// refused with the code "invalid_command".
func (s *Scenario[S]) When(body proto.Message) *Decision[S] {
	s.t.Helper()
	return s.WhenCommand(Command{CommandInfo: defaultCommand, Body: body})
}

// WhenCommand is like [Scenario.When], but uses the fields of command. It overwrites Aggregate with the aggregate's
// name, and Version with the number of events in the history.
func (s *Scenario[S]) WhenCommand(command Command) *Decision[S] {
	s.t.Helper()
	events, err := s.decide(command)
	return &Decision[S]{scenario: s, stream: command.Stream, events: events, err: err}
}

// defaultCommand is used for commands whose fields the test does not set.
var defaultCommand = decider.CommandInfo{ID: "command-1", Stream: "stream-1", Time: noon, RecordedTime: noon}

var noon = time.Date(2000, 1, 1, 12, 0, 0, 0, time.UTC)

func (s *Scenario[S]) decide(command Command) ([]proto.Message, error) {
	s.t.Helper()
	typ := aggregates.MustTypeOf(s.aggregate)
	command.Aggregate = typ.Name
	command.Version = 0
	if slices.ContainsFunc(s.events, func(e proto.Message) bool { return typ.Creates(codec.Name(e)) }) {
		command.Version = event.Version(len(s.events))
	}

	if violations := codec.Validate(command.Body); len(violations) > 0 {
		return nil, event.Reject("invalid_command", "it violates the rules of its schema: %+v", violations)
	}

	events, err := decide(s.t, s.aggregate, command, s.State())
	if typ.Personal {
		change := streamChange{typ: typ, id: command.Stream, before: s.State(), events: events}
		checkCopies(s.t, command.Body, []streamChange{change}, err)
		erasures := personal.ErasuresOf(command.Stream, s.State())
		checkDecisionAfterErasures(s.t, command.Body, erasures, func(forgotten *decider.Forgotten) businessResult {
			decided, err := Decide(s.aggregate, command, cleared(s.State(), forgotten).(S))
			return businessResultOf([]streamChange{{typ: typ, id: command.Stream, events: decided}}, err)
		})
	}

	return events, err
}

// State returns the state after the history.
func (s *Scenario[S]) State() S { return s.states[len(s.states)-1] }

// ThenState checks the state after the history.
func (s *Scenario[S]) ThenState(want S) {
	s.t.Helper()
	if diff := diff(want, s.State()); diff != "" {
		s.t.Errorf("unexpected state (-want +got):\n%s", diff)
	}
}

// Decision is the result of a command in a [Scenario]. Check it with one of the Then methods.
type Decision[S proto.Message] struct {
	scenario *Scenario[S]
	stream   event.StreamID
	events   []proto.Message
	err      error
}

// Then checks that the command caused exactly the given events. It returns a new scenario whose history includes the
// events.
func (d *Decision[S]) Then(want ...proto.Message) *Scenario[S] {
	t := d.scenario.t
	t.Helper()
	if d.err != nil {
		t.Fatalf("the command was refused: %v", d.err)
	}

	want = asRecorded(d.scenario.aggregate, d.stream, want)
	if diff := diff(want, d.events); diff != "" && len(want)+len(d.events) > 0 {
		t.Errorf("unexpected events (-want +got):\n%s", diff)
	}

	next := &Scenario[S]{t: t, aggregate: d.scenario.aggregate, stream: d.stream}
	next.events = append(next.events, d.scenario.events...)
	next.states = append(next.states, d.scenario.states...)
	next.extend(d.events)
	return next
}

// ThenNothing checks that the command was accepted and caused no events.
func (d *Decision[S]) ThenNothing() {
	d.scenario.t.Helper()
	d.Then()
}

// ThenRejected checks that the command was refused with the given code and a non-empty message. Besides a rejection by
// the handler, that includes a violation of the command's schema, which has the code "invalid_command".
func (d *Decision[S]) ThenRejected(code string) {
	d.scenario.t.Helper()
	checkRejected(d.scenario.t, d.err, len(d.events), code)
}

func checkRejected(t TB, err error, eventCount int, code string) {
	t.Helper()
	var rejection *event.Rejection
	switch {
	case err == nil:
		t.Errorf("the command was accepted, with %d events; it should have been rejected with %s", eventCount, code)
	case !errors.As(err, &rejection):
		t.Errorf("the command failed with %v; it should have been rejected with %s", err, code)
	case rejection.Code != code:
		t.Errorf("the command was rejected with %s (%s), not with %s", rejection.Code, rejection.Message, code)
	case rejection.Message == "":
		t.Errorf("the rejection %s has no message", code)
	}
}

// ThenFails checks that the command failed with an error that wraps want and is not a rejection.
func (d *Decision[S]) ThenFails(want error) {
	t := d.scenario.t
	t.Helper()
	if _, rejected := errors.AsType[*event.Rejection](d.err); rejected || !errors.Is(d.err, want) {
		t.Errorf("the command returned %v, want the error %v", d.err, want)
	}
}

// diff describes the differences between a and b, or returns "" if they are equal. It supports protobuf messages.
func diff(a, b any) string {
	if m, ok := a.(proto.Message); ok && proto.Equal(m, b.(proto.Message)) { // much faster than cmp.Diff
		return ""
	}

	return cmp.Diff(a, b, protocmp.Transform())
}
