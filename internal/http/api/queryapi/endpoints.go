package queryapi

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// Endpoint is a GET operation of a feature.
type Endpoint struct {
	// Path may contain {id}, a stream ID.
	Path string
	// ID, Summary and About are the operation ID, the summary and the description in the OpenAPI document.
	ID, Summary, About string
	// Action is the name of the required permission. A policy must grant it for all rows, not only for the caller's.
	Action string
	// Self optionally names a parameter that contains a user ID. A caller who passes their own ID needs no permission
	// for Action.
	Self string
	// Reads is the read model that Cqrs-After waits for; the zero value if there is none.
	Reads readstore.Model
	// Of is the aggregate type of the streams that the endpoint reads.
	Of *aggregates.Type
	// Paged endpoints have the parameters "limit" and "cursor", and respond with a page of states.
	Paged bool
	// Params are the other query parameters.
	Params []Param
	// Response is a value of the response's type. It is nil if the response is a state.
	Response any
	// Handle runs the query. The caller's permission has already been checked.
	Handle func(ctx context.Context, r Request) (Response, error)
}

// Param is a query parameter. It accepts one of the values in OneOf. If OneOf is nil, the parameter is a required ID.
type Param struct {
	Name, About string
	OneOf       []string
}

// Request is a request to an Endpoint.
type Request struct {
	// Stream is the {id} in the path, or empty if the path has none.
	Stream event.StreamID
	// Params contains the values of Endpoint.Params, by name.
	Params map[string]string
	// Limit and Cursor select the page of a paged endpoint.
	Limit  int
	Cursor string
}

// Response is the response of an Endpoint: a Body, or States with the Cursor of the next page.
type Response struct {
	Body   any
	States []readstore.State
	Cursor string
}

// StatePage is a page of states.
type StatePage struct {
	Items  []json.RawMessage `json:"items" doc:"Latest first." nullable:"false"`
	Cursor string            `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// ServeEndpoint serves an endpoint of a feature.
func (h *Handler) ServeEndpoint(call *apicore.Call, endpoint Endpoint) error {
	input := Request{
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

	page := StatePage{Items: []json.RawMessage{}, Cursor: resp.Cursor}
	for _, state := range resp.States {
		page.Items = append(page.Items, apicore.WithIdentity(event.StreamID(state.ID), state.Version, state.JSON))
		if state.DeadLettered {
			apicore.FreshnessHeaders(call.Writer.Header()).Stale()
		}
	}

	switch {
	case endpoint.Paged:
		return call.WriteTagged("", page)
	case endpoint.Response == nil:
		return call.WriteTagged(apicore.VersionTag(resp.States[0].Version), page.Items[0])
	}

	return call.WriteTagged("", resp.Body)
}

// runEndpoint calls the endpoint's function. If the endpoint reads a read model, positions and quotas apply.
func (h *Handler) runEndpoint(call *apicore.Call, endpoint Endpoint, input Request) (resp Response, err error) {
	ctx := call.Request.Context()
	if endpoint.Reads.Name == "" {
		return endpoint.Handle(ctx, input)
	}

	req, err := apicore.QueryRequest(call)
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
		stream := queryservice.Stream{Type: endpoint.Of, ID: call.Stream}
		return resp, h.service.ReportMissing(ctx, req, endpoint.Reads.Name, stream, err)
	}

	return resp, nil
}

// QueryParams returns the query parameters that the endpoint accepts.
func (e Endpoint) QueryParams() []apicore.QueryParam {
	var out []apicore.QueryParam
	for _, p := range e.Params {
		if p.OneOf != nil {
			out = append(out, apicore.ChoiceParam(p.Name, p.About, p.OneOf...))
		} else {
			out = append(out, apicore.TextParam(p.Name, p.About).AsRequired())
		}
	}

	if e.Paged {
		out = append(out, apicore.LimitParam, apicore.CursorParam)
	}

	return out
}
