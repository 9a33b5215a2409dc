package enginetest

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Latest returns an aggregate type whose state is its latest event, so that tests of lists can choose the content of a
// row. The unnamed argument only selects the type of the state. The function "owner" returns the owner of a state.
func Latest[S proto.Message](
	t testing.TB,
	name string,
	_ S,
	owner func(S) string,
	more ...decider.Option,
) *aggregates.Type {
	t.Helper()
	aggregate := decider.New[S](name, decider.Plural(name+"s"), decider.Version(3),
		decider.Handle(func(decider.CommandInfo, S, S) (decider.Events, error) {
			return nil, nil
		}, decider.Named("record"), decider.Internal),
		decider.Apply(func(s, e S) { proto.Reset(s); proto.Merge(s, e) }),
		decider.Relation("owner", owner))
	typ, err := aggregates.TypeOf(aggregate.With(more...))
	if err != nil {
		t.Fatal(err)
	}

	return typ
}
