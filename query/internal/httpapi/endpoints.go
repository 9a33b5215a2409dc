package httpapi

import (
	"encoding/json"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// ServeEndpoint serves an endpoint of a feature.
func (h *Handler) ServeEndpoint(call *api.Call, endpoint api.Endpoint) error {
	input := api.EndpointRequest{
		Stream: call.Stream,
		Params: map[string]string{},
		Limit:  call.Params.Limit(),
		Cursor: call.Params.Text("cursor"),
	}
	for _, param := range endpoint.Params {
		switch {
		case param.OneOf != nil:
			input.Params[param.Name] = call.Params.OneOf(param.Name, param.OneOf...)
		case !call.Params.Has(param.Name):
			call.Params.Fail(param.Name, "it is missing")
		case param.Name == endpoint.Self && h.service.HasTenants() &&
			strings.Count(call.Params.Values.Get(param.Name), "/") == 1:
			// The ID of a tenant's user, such as "acme/ada", is not a valid stream ID.
			input.Params[param.Name] = call.Params.Text(param.Name)
		default:
			input.Params[param.Name] = call.Params.Stream(param.Name)
		}
	}

	if err := call.Params.Err(); err != nil {
		return err
	}

	ctx := call.Request.Context()
	caller := principal.FromContext(ctx).OutsideTenant()
	isSelf := endpoint.Self != "" && caller.Kind == principal.User && caller.ID == input.Params[endpoint.Self]
	if !isSelf {
		if err := h.service.CheckAllRows(ctx, call.Origin(), endpoint.Action); err != nil {
			return err
		}
	}

	resp, err := h.runEndpoint(call, endpoint, input)
	if err != nil {
		return err
	}

	page := api.StatePage{Items: []json.RawMessage{}, Cursor: resp.Cursor}
	for _, state := range resp.States {
		page.Items = append(page.Items, api.WithIdentity(event.StreamID(state.ID), state.Version, state.JSON))
		if state.DeadLettered {
			api.FreshnessHeaders(call.Writer.Header()).Stale()
		}
	}

	switch {
	case endpoint.Paged:
		return call.WriteTagged("", page)
	case endpoint.Response == nil:
		return call.WriteTagged(api.VersionTag(resp.States[0].Version), page.Items[0])
	}

	return call.WriteTagged("", resp.Body)
}

// runEndpoint calls the endpoint's function. If the endpoint reads a read model, positions and quotas apply.
func (h *Handler) runEndpoint(
	call *api.Call, endpoint api.Endpoint, input api.EndpointRequest,
) (resp api.EndpointResponse, err error) {
	ctx := call.Request.Context()
	if endpoint.Reads.Name == "" {
		return endpoint.Handle(ctx, input)
	}

	req, err := api.QueryRequest(call)
	if err != nil {
		return resp, err
	}

	ctx, read, err := h.service.BeginRead(ctx, req, readstore.Model{Name: endpoint.Reads.Name})
	if err != nil {
		return resp, err
	}
	defer read.End(&err)

	resp, err = endpoint.Handle(ctx, input)
	if err != nil {
		stream := reads.Stream{Type: endpoint.Of, ID: call.Stream}
		return resp, h.service.ReportMissing(ctx, req, endpoint.Reads.Name, stream, err)
	}

	return resp, nil
}
