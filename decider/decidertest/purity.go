package decidertest

import (
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// decide calls the handler of a command twice and checks that it is pure.
func decide[S proto.Message](t TB, a *decider.Aggregate[S], c Command, state S) (decider.Events, error) {
	t.Helper()
	handler := "the handler of " + schemas.Name(c.Body)
	commandBefore := proto.Clone(c.Body)
	stateBefore := proto.Clone(state)
	events, err := Decide(a, c, state)
	handled := slices.ContainsFunc(aggregates.MustTypeOf(a).Commands, func(k aggregates.Command) bool {
		return k.Type == schemas.Name(c.Body)
	})
	if handled && errors.Is(err, event.ErrUnknownType) { // whatever the test expects
		t.Fatalf("%v", err)
	}

	same(t, handler+" changed the command (-before +after)", commandBefore, c.Body)
	same(t, handler+" changed the state (-before +after)", stateBefore, state)
	again, errAgain := Decide(a, c, state)
	same(t, handler+" is not pure: the second call returned other events (-first +second)", events, again)
	if fmt.Sprint(err) != fmt.Sprint(errAgain) {
		t.Fatalf("%s is not pure: it returned first %v, then %v", handler, err, errAgain)
	}
	if err != nil && len(events) > 0 {
		t.Fatalf("%s returned both %d events and the error %v", handler, len(events), err)
	}

	return events, err
}

// evolve calls the handler of an event twice and checks that it is pure.
func evolve[S proto.Message](t TB, a *decider.Aggregate[S], state S, e proto.Message) S {
	t.Helper()
	if !slices.Contains(aggregates.MustTypeOf(a).Appended, schemas.Name(e)) {
		t.Fatalf("%v", aggregates.Unhandled(e))
	}

	next := a.Evolve(state, e)
	same(t, "the handler of "+schemas.Name(e)+" is not pure (-first +second)", proto.Clone(next), a.Evolve(state, e))
	return next
}

func same(t TB, otherwise string, a, b any) {
	t.Helper()
	if diff := diff(a, b); diff != "" {
		t.Fatalf("%s:\n%s", otherwise, diff)
	}
}
