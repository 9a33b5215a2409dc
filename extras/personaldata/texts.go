package personaldata

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// The messages of rejections and the errors of jobs are free text of the application, so they can quote personal data.
// An erasure removes those of its own streams, and its receipt names the others.

// clearTexts removes the messages and errors of the target's streams. It is the last step of an attempt, because it
// needs the consumers to have finished. It adds the history to a.behind if that lacks some of the messages.
func (a *attempt) clearTexts(ctx, waitCtx context.Context) error {
	if len(a.streams) == 0 || len(a.unfinished()) > 0 || len(a.behind) > 0 || len(a.delivering) > 0 {
		return nil
	}

	var streams []event.Address
	var logs []string
	for _, stream := range a.streams {
		if address, known := a.addressOf(a.target.Tenant, stream); known {
			streams = append(streams, address)
			logs = append(logs, address.Log())
		}
	}

	history, err := a.Consumers.ReadModel(readstore.HistoryModel.Name)
	if err != nil {
		return err
	}

	if err := a.Consumers.AwaitOutcomes(waitCtx, history, slices.Compact(logs)); err != nil {
		a.behind = append(a.behind, Pending{
			Kind:     pendingReadModel,
			Consumer: history.Name(),
			Description: "The read model history has not stored the latest rejections, whose messages must be " +
				"removed; `cqrsflow consumer list` shows its state.",
		})
		return ignoreTimeout(waitCtx, err)
	}

	return a.Consumers.ClearTexts(ctx, streams)
}

// textRemainders are the places with texts that an erasure does not reach.
var textRemainders = []Remainder{
	{
		Place: "rejections",
		Description: "The messages of rejected commands can quote the data. Those of streams that this receipt does " +
			"not list stay in the history for history.rejection_retention. Projections with Outcomes can have " +
			"copies of all messages.",
	},
	{
		Place: "job-errors",
		Description: "The errors of jobs can quote the data. Those of streams that this receipt does not list stay " +
			"until 7 days after their jobs have finished. Your logs can contain all errors and rejections.",
	},
}
