package decidertest

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// decide calls the handler of a command twice and checks that it is pure.
func decide[S proto.Message](t TB, aggregate *decider.Aggregate[S], command Command, state S) (decider.Events, error) {
	t.Helper()
	handler := "the handler of " + codec.Name(command.Body)
	commandBefore := proto.Clone(command.Body)
	stateBefore := proto.Clone(state)
	events, err := Decide(aggregate, command, state)
	_, hasHandler := aggregates.MustTypeOf(aggregate).CommandOf(codec.Name(command.Body))
	if hasHandler && errors.Is(err, event.ErrUnknownType) {
		// An event without a handler is a bug, even if the test expects an error.
		t.Fatalf("%v", err)
	}

	requireEqual(t, handler+" changed the command (-before +after)", commandBefore, command.Body)
	requireEqual(t, handler+" changed the state (-before +after)", stateBefore, state)
	secondEvents, secondErr := Decide(aggregate, command, state)
	requireEqual(t, handler+" is not pure: the second call returned other events (-first +second)",
		events, secondEvents)
	if fmt.Sprint(err) != fmt.Sprint(secondErr) {
		t.Fatalf("%s is not pure: it returned first %v, then %v", handler, err, secondErr)
	}
	if err != nil && len(events) > 0 {
		t.Fatalf("%s returned both %d events and the error %v", handler, len(events), err)
	}

	return events, err
}

// evolve calls the handler of an event twice and checks that it is pure.
func evolve[S proto.Message](t TB, a *decider.Aggregate[S], state S, e proto.Message) S {
	t.Helper()
	current, err := upcast(aggregates.MustTypeOf(a), e)
	if err != nil {
		t.Fatalf("%v", err)
	}

	next := a.Evolve(state, current)
	requireEqual(t, "the handler of "+codec.Name(e)+" is not pure (-first +second)",
		proto.Clone(next), a.Evolve(state, current))
	return next
}

// requireEqual fails the test with message and a diff if a and b differ.
func requireEqual(t TB, message string, a, b any) {
	t.Helper()
	if diff := diff(a, b); diff != "" {
		t.Fatalf("%s:\n%s", message, diff)
	}
}
