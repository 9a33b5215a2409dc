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
	// Action is the query that policies must permit for all rows.
	Action string
	// Self optionally names a parameter that contains a user ID. That user needs no permission for Action.
	Self string
	// Reads is the read model that Cqrs-After waits for; the zero value if there is none.
	Reads readstore.Model
	// Of is the aggregate type of the streams.
	Of *aggregates.Type
	// Paged endpoints have the parameters limit and cursor, and respond with a page of states.
	Paged  bool
	Params []Param
	// Response is a value of the response's type. It is nil if the response is a state.
	Response any
	Handle   func(ctx context.Context, r Request) (Response, error)
}

// Param is a query parameter. It accepts one of the values in OneOf. If OneOf is nil, the parameter is a required ID.
type Param struct {
	Name, About string
	OneOf       []string
}

// Request is a request to an Endpoint.
type Request struct {
	Stream event.StreamID
	Params map[string]string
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
func (h *Handler) ServeEndpoint(c *apicore.Call, endpoint Endpoint) error {
	input := Request{
		Stream: c.Stream,
		Params: map[string]string{},
		Limit:  c.Params.Limit(),
		Cursor: c.Params.Text("cursor"),
	}
	for _, param := range endpoint.Params {
		switch {
		case param.OneOf != nil:
			input.Params[param.Name] = c.Params.OneOf(param.Name, param.OneOf...)
		case !c.Params.Has(param.Name):
			c.Params.Fail(param.Name, "it is missing")
		case param.Name == endpoint.Self && h.service.HasTenants() &&
			strings.Count(c.Params.Values.Get(param.Name), "/") == 1:
			// The ID of a tenant's user, such as "acme/ada", is not a valid stream ID.
			input.Params[param.Name] = c.Params.Text(param.Name)
		default:
			input.Params[param.Name] = c.Params.Stream(param.Name)
		}
	}

	if err := c.Params.Err(); err != nil {
		return err
	}

	ctx := c.Request.Context()
	caller := principal.FromContext(ctx).OutsideTenant()
	isSelf := endpoint.Self != "" && caller.Kind == principal.User && caller.ID == input.Params[endpoint.Self]
	if !isSelf {
		if err := h.service.CheckAllRows(ctx, c.Origin(), endpoint.Action); err != nil {
			return err
		}
	}

	var req queryservice.Request
	if endpoint.Reads.Name != "" {
		var err error
		req, err = apicore.QueryRequest(c)
		if err != nil {
			return err
		}

		readCtx, cancel, err := h.service.BeginRead(ctx, req, readstore.Model{Name: endpoint.Reads.Name})
		if err != nil {
			return err
		}
		defer cancel()
		ctx = readCtx
	}

	resp, err := endpoint.Handle(ctx, input)
	if err != nil && endpoint.Reads.Name != "" {
		stream := queryservice.Stream{Type: endpoint.Of, ID: c.Stream}
		return h.service.ReportMissing(ctx, req, endpoint.Reads.Name, stream, err)
	}

	if err != nil {
		return err
	}

	page := StatePage{Items: []json.RawMessage{}, Cursor: resp.Cursor}
	for _, state := range resp.States {
		page.Items = append(page.Items, apicore.WithIdentity(event.StreamID(state.ID), state.Version, state.JSON))
		if state.DeadLettered {
			apicore.FreshnessHeaders(c.Writer.Header()).Stale()
		}
	}

	switch {
	case endpoint.Paged:
		return c.WriteTagged("", page)
	case endpoint.Response == nil:
		return c.WriteTagged(apicore.VersionTag(resp.States[0].Version), page.Items[0])
	}

	return c.WriteTagged("", resp.Body)
}

// QueryParams returns the query parameters that the endpoint accepts.
func (e Endpoint) QueryParams() []apicore.QueryParam {
	var out []apicore.QueryParam
	for _, p := range e.Params {
		if p.OneOf != nil {
			out = append(out, apicore.ChoiceParam(p.Name, p.About, p.OneOf...))
		} else {
			out = append(out, apicore.TextParam(p.Name, p.About))
		}
	}

	if e.Paged {
		out = append(out, apicore.LimitParam, apicore.CursorParam)
	}

	return out
}
