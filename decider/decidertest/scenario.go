// Package decidertest tests aggregates with scenarios (given, when, then), laws that hold for every history, and golden
// folds. All of them also check purity: the handler of a command must not modify its arguments, and every handler must
// have the same result when it is called again. An event without a handler fails the test. [NewStreams] tests
// transactions and unique fields.
package decidertest

import (
	"errors"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// TB is the part of testing.TB that this package needs. rapid.T implements it as well.
type TB interface {
	Helper()
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// Command is a command with its metadata.
type Command struct {
	decider.Command
	Body proto.Message
}

// Decide is Aggregate.Decide for a Command, for tests that check the result themselves.
func Decide[S proto.Message](a *decider.Aggregate[S], c Command, state S) (decider.Events, error) {
	return a.Decide(c.Command, state, c.Body)
}

// Scenario is an aggregate with a history. Create it with Given. When can be called several times.
type Scenario[S proto.Message] struct {
	t       TB
	decider *decider.Aggregate[S]
	events  []proto.Message
	// states has the state after each event, beginning with the initial one.
	states []S
}

// Given starts a scenario with the events that have happened, oldest first. Pass none for an aggregate that does not
// exist. It fails the test if the aggregate is invalid or an event has no handler.
func Given[S proto.Message](t TB, d *decider.Aggregate[S], events ...proto.Message) *Scenario[S] {
	t.Helper()
	s := &Scenario[S]{t: t, decider: d}
	if err := d.Err(); err != nil {
		t.Fatalf("%v", err)
	}

	s.states = append(s.states, d.Fold())
	s.extend(events)
	return s
}

func (s *Scenario[S]) extend(events []proto.Message) {
	s.t.Helper()
	for _, e := range events {
		s.states = append(s.states, evolve(s.t, s.decider, s.State(), e))
		s.events = append(s.events, e)
	}
}

// When decides a command on the current state. The command's ID, stream and times are arbitrary but fixed; if they
// matter, use WhenCommand. As in production, a command that violates the rules of its schema does not reach its
// handler: it is rejected with the code "invalid_command".
func (s *Scenario[S]) When(body proto.Message) *Decision[S] {
	s.t.Helper()
	return s.WhenCommand(Command{Command: metadata, Body: body})
}

// WhenCommand is like When, but the test sets the command's metadata, except Version, which is always the number of
// events so far.
func (s *Scenario[S]) WhenCommand(command Command) *Decision[S] {
	s.t.Helper()
	events, err := s.decide(command)
	return &Decision[S]{scenario: s, events: events, err: err}
}

// metadata is that of commands for which the test gives none.
var metadata = decider.Command{ID: "command-1", Stream: "stream-1", Time: noon, RecordedTime: noon}

var noon = time.Date(2000, 1, 1, 12, 0, 0, 0, time.UTC)

func (s *Scenario[S]) decide(command Command) ([]proto.Message, error) {
	s.t.Helper()
	t := aggregates.MustTypeOf(s.decider)
	command.Aggregate = t.Name
	command.Version = event.Version(len(s.events))
	if broken := schemas.Validate(command.Body); len(broken) > 0 {
		return nil, event.Reject("invalid_command", "it violates the rules of its schema: %+v", broken)
	}

	return decide(s.t, s.decider, command, s.State())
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

// Decision is the result of a command.
type Decision[S proto.Message] struct {
	scenario *Scenario[S]
	events   []proto.Message
	err      error
}

// Then checks that the command caused exactly these events, and returns the scenario after them.
func (d *Decision[S]) Then(want ...proto.Message) *Scenario[S] {
	t := d.scenario.t
	t.Helper()
	if d.err != nil {
		t.Fatalf("the command was not accepted: %v", d.err)
	}

	if diff := diff(want, d.events); diff != "" && len(want)+len(d.events) > 0 {
		t.Errorf("unexpected events (-want +got):\n%s", diff)
	}

	next := &Scenario[S]{t: t, decider: d.scenario.decider}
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

// ThenRejected checks that the domain rejected the command with this code and a message.
func (d *Decision[S]) ThenRejected(code string) {
	d.scenario.t.Helper()
	rejected(d.scenario.t, d.err, len(d.events), code)
}

func rejected(t TB, err error, events int, code string) {
	t.Helper()
	var rejection *event.Rejection
	switch {
	case err == nil:
		t.Errorf("the command was accepted, with %d events; it should have been rejected with %s", events, code)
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

// diff describes how a and b differ; it is empty if they are equal. It compares protobuf messages as such.
func diff(a, b any) string {
	if m, ok := a.(proto.Message); ok && proto.Equal(m, b.(proto.Message)) { // far quicker
		return ""
	}

	return cmp.Diff(a, b, protocmp.Transform())
}
