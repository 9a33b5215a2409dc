package aggregates

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// AwaitedStreams returns the streams that a command has changed, and whose types have AwaitAnyCause, with their
// versions after the command. Any later event of these streams counts as a result of the command.
func AwaitedStreams(types []*Type, outcome *wire.Outcome) map[event.Address]event.Version {
	versions := map[event.Address]event.Version{}
	for _, ref := range outcome.Events {
		stream := outcome.AddressOf(ref)
		if slices.ContainsFunc(types, func(t *Type) bool { return t.Name == stream.Aggregate && t.AwaitAnyCause }) {
			versions[stream] = ref.Version
		}
	}

	return versions
}
