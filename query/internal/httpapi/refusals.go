package httpapi

import (
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// refusalParams are the parameters of ListRefusals.
var refusalParams = []api.Param{
	api.TextParam("sender", "Such as `service:billing`, `user:u-1`, `reactor:purchases` or `anonymous`."),
	api.TextParam("code", "The code of the outcome, such as `permission_denied`."),
	api.TextParam("aggregate", "The type of the stream."),
	api.TextParam("stream", "The ID of the stream."),
	api.TimeParam("from", "The earliest time or day."),
	api.TimeParam("to", "The time or day before which the commands were refused."),
	api.LimitParam,
	api.CursorParam,
}

// listRefusals is GET /v1/refusals: the commands that were refused, of all streams.
func (h *Handler) listRefusals(call *api.Call) error {
	aggregate := call.Params.Text("aggregate")
	filter := readstore.RefusalFilter{
		Sender: call.Params.Text("sender"),
		Code:   call.Params.Text("code"),
		Stream: call.Params.Text("stream"),
		From:   call.Params.Time("from"),
		To:     call.Params.Time("to"),
		Limit:  call.Params.Limit(),
		Cursor: call.Params.Text("cursor"),
	}
	req, err := api.QueryRequest(call)
	if err != nil {
		return err
	}

	found, err := h.service.Refusals(call.Request.Context(), req, aggregate, filter)
	if err != nil {
		return err
	}

	list := api.RefusalList{Items: make([]api.Refusal, len(found.Items)), Cursor: found.Cursor}
	for i := range found.Items {
		list.Items[i] = refusalOf(&found.Items[i])
	}

	for _, group := range found.Groups {
		group.Last = group.Last.UTC()
		list.Groups = append(list.Groups, api.RefusalGroup(group))
	}

	return call.WriteTagged("", list)
}

func refusalOf(stored *readstore.Refusal) api.Refusal {
	refusal := api.Refusal{Outcome: stored.Kind.String(), Sender: stored.Sender}
	refusal.Aggregate = stored.Aggregate
	refusal.RefusedCommand = operator.RefusedCommand{
		Stream:    stored.Stream,
		CommandID: stored.CommandID,
		Command:   stored.Command,
		Code:      stored.Code,
		Detail:    wire.Explain(stored.Message, stored.Fields),
		Time:      stored.Time.UTC(),
	}
	if claimed, isUnverified := strings.CutPrefix(stored.Tenant, readstore.UnverifiedMark); isUnverified {
		refusal.ClaimedTenant = claimed
	} else {
		refusal.Tenant = stored.Tenant
	}

	return refusal
}
