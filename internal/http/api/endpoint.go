package api

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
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
	Params []EndpointParam
	// Response is a value of the response's type. It is nil if the response is a state.
	Response any
	// Handle runs the query. The caller's permission has already been checked.
	Handle func(ctx context.Context, r EndpointRequest) (EndpointResponse, error)
}

// EndpointParam is a query parameter. It accepts one of the values in OneOf. If OneOf is nil, the parameter is a
// required ID.
type EndpointParam struct {
	Name, About string
	OneOf       []string
}

// EndpointRequest is a request to an Endpoint.
type EndpointRequest struct {
	// Stream is the {id} in the path, or empty if the path has none.
	Stream event.StreamID
	// Params contains the values of Endpoint.Params, by name.
	Params map[string]string
	// Limit and Cursor select the page of a paged endpoint.
	Limit  int
	Cursor string
}

// EndpointResponse is the response of an Endpoint: a Body, or States with the Cursor of the next page.
type EndpointResponse struct {
	Body   any
	States []readstore.State
	Cursor string
}

// QueryParams returns the query parameters that the endpoint accepts.
func (e Endpoint) QueryParams() []QueryParam {
	var out []QueryParam
	for _, p := range e.Params {
		if p.OneOf != nil {
			out = append(out, ChoiceParam(p.Name, p.About, p.OneOf...))
		} else {
			out = append(out, TextParam(p.Name, p.About).AsRequired())
		}
	}

	if e.Paged {
		out = append(out, LimitParam, CursorParam)
	}

	return out
}
