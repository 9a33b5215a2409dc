package queryapi

import (
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// RefusalParams are the parameters of ListRefusals.
var RefusalParams = []apicore.QueryParam{
	apicore.TextParam("sender", "Such as `service:billing`, `user:u-1`, `reactor:purchases` or `anonymous`."),
	apicore.TextParam("code", "The code of the outcome, such as `permission_denied`."),
	apicore.TextParam("aggregate", "The type of the stream."),
	apicore.TextParam("stream", "The ID of the stream."),
	apicore.FormattedParam("from", "The earliest time.", "date-time"),
	apicore.FormattedParam("to", "The time before which the commands were refused.", "date-time"),
	apicore.LimitParam,
	apicore.CursorParam,
}

// ListRefusals is GET /v1/refusals: the commands that were not accepted, of all streams.
func (h *Handler) ListRefusals(call *apicore.Call) error {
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
	req, err := apicore.QueryRequest(call)
	if err != nil {
		return err
	}

	found, err := h.service.Refusals(call.Request.Context(), req, aggregate, filter)
	if err != nil {
		return err
	}

	list := apicore.RefusalList{Items: make([]apicore.Refusal, len(found.Items)), Cursor: found.Cursor}
	for i := range found.Items {
		list.Items[i] = refusalOf(&found.Items[i])
	}

	for _, group := range found.Groups {
		group.Last = group.Last.UTC()
		list.Groups = append(list.Groups, apicore.RefusalGroup(group))
	}

	return call.WriteTagged("", list)
}

func refusalOf(stored *readstore.Refusal) apicore.Refusal {
	refusal := apicore.Refusal{Outcome: stored.Kind.String(), Sender: stored.Sender}
	refusal.Aggregate = stored.Aggregate
	refusal.UnsuccessfulCommand = operator.UnsuccessfulCommand{
		Stream:    stored.Stream,
		CommandID: stored.CommandID,
		Command:   stored.Command,
		Code:      stored.Code,
		Detail:    stored.Message,
		Time:      stored.Time.UTC(),
	}
	if claimed, isUnverified := strings.CutPrefix(stored.Tenant, readstore.UnverifiedMark); isUnverified {
		refusal.ClaimedTenant = claimed
	} else {
		refusal.Tenant = stored.Tenant
	}

	return refusal
}
