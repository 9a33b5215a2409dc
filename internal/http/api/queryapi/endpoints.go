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
	// Path may have {id}, a stream ID. ID, Summary and About are for the document.
	Path, ID, Summary, About string
	// Action is the query that policies must permit for all rows. Users need no permission if the parameter Self is
	// their ID.
	Action, Self string
	// Reads is the read model that Cqrs-After waits for; the zero value if there is none.
	Reads readstore.Model
	// Of is the aggregate type of the streams.
	Of *aggregates.Type
	// Paged endpoints have the parameters limit and cursor, and answer with a page of states.
	Paged  bool
	Params []Param
	// Response is a value of the response's type; nil if that is a state.
	Response any
	Handle   func(ctx context.Context, r Request) (Response, error)
}

// Param is a query parameter: one of some values or, without any, a required ID.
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
func (h *Handler) ServeEndpoint(c *apicore.Call, e Endpoint) error {
	r := Request{
		Stream: c.Stream,
		Params: map[string]string{},
		Limit:  c.Params.Limit(),
		Cursor: c.Params.Text("cursor"),
	}
	for _, p := range e.Params {
		switch {
		case p.OneOf != nil:
			r.Params[p.Name] = c.Params.OneOf(p.Name, p.OneOf...)
		case !c.Params.Has(p.Name):
			c.Params.Fail(p.Name, "it is missing")
		// "acme/ada"
		case p.Name == e.Self && h.service.HasTenants() && strings.Count(c.Params.Values.Get(p.Name), "/") == 1:
			r.Params[p.Name] = c.Params.Text(p.Name)
		default:
			r.Params[p.Name] = c.Params.Stream(p.Name)
		}
	}

	if err := c.Params.Err(); err != nil {
		return err
	}

	ctx := c.Request.Context()
	if p := principal.FromContext(ctx).OutsideTenant(); e.Self == "" || p.Kind != principal.User ||
		p.ID != r.Params[e.Self] {
		if err := h.service.CheckAllRows(ctx, c.Origin(), e.Action); err != nil {
			return err
		}
	}

	var req queryservice.Request
	if e.Reads.Name != "" {
		var err error
		req, err = apicore.QueryRequest(c)
		if err != nil {
			return err
		}

		reading, cancel, err := h.service.BeginRead(ctx, req, readstore.Model{Name: e.Reads.Name})
		if err != nil {
			return err
		}
		defer cancel()
		ctx = reading
	}

	answer, err := e.Handle(ctx, r)
	if err != nil && e.Reads.Name != "" {
		return h.service.ReportMissing(ctx, req, e.Reads.Name, queryservice.Stream{Type: e.Of, ID: c.Stream}, err)
	}
	if err != nil {
		return err
	}

	page := StatePage{Items: []json.RawMessage{}, Cursor: answer.Cursor}
	for _, s := range answer.States {
		page.Items = append(page.Items, apicore.WithIdentity(event.StreamID(s.ID), s.Version, s.JSON))
		if s.DeadLettered {
			apicore.FreshnessHeaders(c.Writer.Header()).Stale()
		}
	}

	switch {
	case e.Paged:
		return c.WriteTagged("", page)
	case e.Response == nil:
		return c.WriteTagged(apicore.VersionTag(answer.States[0].Version), page.Items[0])
	}

	return c.WriteTagged("", answer.Body)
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
