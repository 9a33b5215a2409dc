package decidertest

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
)

// Laws runs a sequence of commands on a new stream and returns the resulting events. The commands typically come from a
// property-based test. Laws checks the properties that every aggregate must have:
//
//   - The handlers are pure.
//   - Replaying the events, from the start or from any intermediate state, produces the same final state. This fails,
//     for example, if one handler makes two fields point to the same message and another handler modifies that message.
//   - Every command is either accepted or rejected. Any other error fails the test.
//   - An erasure removes all personal data (see the documentation of the package).
//
// Like [Scenario.WhenCommand], Laws sets the Version of each command.
func Laws[S proto.Message](t TB, aggregate *decider.Aggregate[S], commands ...Command) []proto.Message {
	t.Helper()
	scenario := Given(t, aggregate)
	for _, command := range commands {
		events, err := scenario.decide(command)
		if _, rejected := errors.AsType[*event.Rejection](err); err != nil && !rejected {
			t.Fatalf("a command was neither accepted nor rejected: %v", err)
		}

		scenario.stream = command.Stream
		scenario.extend(events)
	}

	for i, from := range scenario.states {
		requireEqual(t, fmt.Sprintf("replaying from version %d gives a different state (-decided +replayed)", i),
			scenario.State(),
			aggregate.Evolve(from, scenario.events[i:]...))
	}

	return scenario.events
}
