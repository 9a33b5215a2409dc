package api

import (
	"context"
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/apidoc"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// Extensions are what features add to the API. The zero value adds nothing.
type Extensions struct {
	// Endpoints are further queries, and MoreModels the read models behind them.
	Endpoints  []Endpoint
	MoreModels []readstore.Model
	// Check refuses a decoded command before it is published.
	Check func(t *aggregates.Type, command any) *event.FieldError
	// Assigner chooses the variants that decide commands.
	Assigner Assigner
	// Described are operations that other services serve at the same address, and Problems those that only they answer
	// with. Both are for the document.
	Described []apidoc.Operation
	Problems  []apidoc.Problem
}

// Assigner chooses variants. It never blocks, and is safe for concurrent use.
type Assigner interface {
	// Tries reports whether any command to the aggregate type may get a variant.
	Tries(aggregate string) bool
	// Assign returns the assignment of a command as text, or "" for none.
	Assign(aggregate string, of Units) string
}

// Units are the IDs by which a command can be assigned a variant; each is empty if it is not known.
type Units struct {
	Stream, User string
	// Customer has to decode the command.
	Customer func() string
}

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

func (a *API) routeEndpoints() {
	for _, e := range a.cfg.Endpoints {
		rt := route{
			method:   http.MethodGet,
			path:     e.Path,
			describe: e.describe,
			handle:   func(c *call) error { return a.endpoint(c, e) },
		}
		for _, p := range e.Params {
			if p.OneOf != nil {
				rt.query = append(rt.query, choice(p.Name, p.About, p.OneOf...))
			} else {
				rt.query = append(rt.query, text(p.Name, p.About))
			}
		}

		if e.Paged {
			rt.query = append(rt.query, limitParam, cursorParam)
		}

		a.routes = append(a.routes, rt)
	}
}

func (a *API) endpoint(c *call, e Endpoint) error {
	r := Request{
		Stream: c.stream,
		Params: map[string]string{},
		Limit:  c.params.limit(),
		Cursor: c.params.text("cursor"),
	}
	for _, p := range e.Params {
		switch {
		case p.OneOf != nil:
			r.Params[p.Name] = c.params.oneOf(p.Name, p.OneOf...)
		case !c.params.has(p.Name):
			c.params.fail(p.Name, "it is missing")
		// "acme/ada"
		case p.Name == e.Self && a.service.HasTenants() && strings.Count(c.params.values.Get(p.Name), "/") == 1:
			r.Params[p.Name] = c.params.text(p.Name)
		default:
			r.Params[p.Name] = c.params.stream(p.Name)
		}
	}

	if err := c.params.err(); err != nil {
		return err
	}

	ctx := c.r.Context()
	if p := principal.FromContext(ctx).OutsideTenant(); e.Self == "" || p.Kind != principal.User ||
		p.ID != r.Params[e.Self] {
		if err := a.service.CheckAllRows(ctx, c.origin(), e.Action); err != nil {
			return err
		}
	}

	var req queryservice.Request
	if e.Reads.Name != "" {
		var err error
		req, err = queryRequest(c)
		if err != nil {
			return err
		}

		reading, cancel, err := a.service.BeginRead(ctx, req, readstore.Model{Name: e.Reads.Name})
		if err != nil {
			return err
		}
		defer cancel()
		ctx = reading
	}

	answer, err := e.Handle(ctx, r)
	if err != nil && e.Reads.Name != "" {
		return a.service.ReportMissing(ctx, req, e.Reads.Name, queryservice.Stream{Type: e.Of, ID: c.stream}, err)
	}
	if err != nil {
		return err
	}

	page := StatePage{Items: []json.RawMessage{}, Cursor: answer.Cursor}
	for _, s := range answer.States {
		page.Items = append(page.Items, withIdentity(event.StreamID(s.ID), s.Version, s.JSON))
		if s.Parked {
			freshnessHeaders(c.w.Header()).Stale()
		}
	}

	switch {
	case e.Paged:
		return c.writeTagged("", page)
	case e.Response == nil:
		return c.writeTagged(versionTag(answer.States[0].Version), page.Items[0])
	}

	return c.writeTagged("", answer.Body)
}

func (e Endpoint) describe(d *document, rt *route) {
	body := d.state(e.Of)
	problems := []string{codeNotFound}
	switch {
	case e.Paged:
		body = d.extend(e.Of.Name+".List",
			dtoOf[StatePage](d), "items", &huma.Schema{Type: huma.TypeArray, Items: body})
		problems = nil
	case e.Response != nil:
		body = d.dto(reflect.TypeOf(e.Response))
	}

	d.queryOp(rt, rt.path, e.ID, e.Of.Plural, e.Summary, e.About, body, pathParams(e.Path), problems...)
	op := d.operations[len(d.operations)-1]
	op.Parameters = slices.DeleteFunc(op.Parameters, func(p *huma.Param) bool {
		return e.Reads.Name == "" && (p.Name == "Cqrs-After" || p.Name == "Prefer")
	})
	for _, p := range op.Parameters {
		p.Required = p.Required || slices.ContainsFunc(e.Params, func(own Param) bool {
			return own.Name == p.Name && own.OneOf == nil
		})
	}
}
