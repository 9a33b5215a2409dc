package lists

import (
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// evolve applies an event to a state in place. An event handler may modify and retain the event, so it gets one that
// nothing else uses: the runner's the first time, and a newly decoded one when a batch is applied again.
func evolve(typ *aggregates.Type, state any, recorded *event.Recorded) (any, error) {
	body, isOwned := recorded.Body.(*readmodel.OwnedBody)
	if !isOwned {
		return typ.Update(state, recorded.Body), nil
	}

	if decoded := body.Take(); decoded != nil {
		return typ.Funcs.Apply(state, decoded), nil
	}

	return typ.Replay(state, &recorded.Envelope)
}
