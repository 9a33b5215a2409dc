package program

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// checkMarks returns an error if an event handler or an upcaster copies a text between fields whose marks disagree. An
// erasure would then be reported as complete, although the state or the log still has the text.
func checkMarks(aggregateType *aggregates.Type) error {
	if !aggregateType.Personal {
		return nil
	}

	apply := func(e proto.Message) proto.Message {
		return aggregateType.Update(aggregateType.Initial(), e).(proto.Message)
	}
	for _, name := range aggregateType.Events {
		var err error
		if slices.Contains(aggregateType.Appended, name) {
			err = personal.CheckHandler(aggregateType.Messages[name], apply)
		} else {
			err = aggregateType.CheckUpcaster(name)
		}

		if err != nil {
			return configErrorf("the aggregate %s: %w", aggregateType.Name, err)
		}
	}

	return nil
}
