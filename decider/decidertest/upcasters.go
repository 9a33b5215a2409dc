package decidertest

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// checkUpcasters checks the law of erasure for samples of each old event type, because few tests have such events.
func checkUpcasters(t TB, typ *aggregates.Type) {
	t.Helper()
	if !typ.Personal {
		return
	}

	for _, name := range typ.Events {
		if !isUpcast(typ, name) {
			continue
		}

		for _, sample := range personal.Samples(typ.Messages[name]) {
			// An upcaster may need realistic values. It is then checked only with the events of the scenarios.
			if current, err := upcast(typ, sample); err == nil && current != nil {
				checkUpcast(t, typ, sample)
			}
		}

		if err := typ.CheckUpcaster(name); err != nil {
			t.Fatalf("%v", err)
		}
	}
}

// checkUpcast checks the law of erasure for the result of upcasting an old event.
func checkUpcast(t TB, typ *aggregates.Type, old proto.Message) {
	t.Helper()
	derivation{
		description: "the event that " + codec.Name(old) + " is upcast to",
		stream:      defaultCommand.Stream,
		events:      []proto.Message{old},
		compute: func(events []proto.Message) (proto.Message, error) {
			current, err := upcast(typ, events[0])
			if current == nil {
				return &emptypb.Empty{}, err
			}

			return current, nil
		},
	}.check(t)
}
