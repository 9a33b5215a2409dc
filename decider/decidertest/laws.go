package decidertest

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
)

// Laws runs a history of commands, such as a property-based test generates, and checks what holds for every aggregate:
//
//   - The handlers are pure.
//   - Replaying the events, from the start or from any state in between, gives the state that deciding them led to. It
//     does not if a handler makes two fields point to the same message, and another one modifies it.
//   - Every command is either accepted or rejected. Any other error fails the test.
//
// Like WhenCommand, it sets the commands' Version. It returns the events.
func Laws[S proto.Message](t TB, d *decider.Aggregate[S], commands ...Command) []proto.Message {
	t.Helper()
	s := Given(t, d)
	for _, c := range commands {
		events, err := s.decide(c)
		if _, rejected := errors.AsType[*event.Rejection](err); err != nil && !rejected {
			t.Fatalf("a command was neither accepted nor rejected: %v", err)
		}

		s.extend(events)
	}

	for i, from := range s.states {
		same(t, fmt.Sprintf("replaying from version %d gives a different state (-decided +replayed)", i), s.State(),
			d.Evolve(from, s.events[i:]...))
	}

	return s.events
}
