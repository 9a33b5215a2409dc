package operatorapi

import (
	"context"
	"net/http"
	"reflect"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// Prefix is the path of the API, both on the public port and on the operations port.
const Prefix = "/v1/pipeline"

// Service carries out the verbs.
type Service interface {
	operator.Admin
	operator.Monitor
}

// Verb is an operation of the API.
type Verb[Request, Response any] struct {
	// Endpoint needs only the method, the path below Prefix, the permission, the texts, and unusual limits. The
	// function add derives the rest.
	api.Endpoint
	// do is the method that carries out a request.
	do func(Service, context.Context, Request) (Response, error)
	// fields says where the fields of a request are in the URL. If it is nil, a POST has its request in a JSON body.
	fields func(*Request) []field
	// changesNothing marks a POST that only reads.
	changesNothing bool
	// hasETag lets callers that poll revalidate the response.
	hasETag bool
}

// None is the request of a verb without arguments.
type None struct{}

// table has all verbs, in the order of their declarations, in which /docs lists them.
var table api.Table[Service]

// Endpoints returns the endpoints of all verbs.
func Endpoints() []api.Endpoint { return table.Endpoints() }

// Routes returns the routes of all verbs.
func Routes(service Service) []api.Route { return table.Routes(service) }

// add completes a verb's endpoint, and adds the verb to the table.
func add[Request, Response any](v Verb[Request, Response]) Verb[Request, Response] {
	v.Path = Prefix + v.Path
	v.Tag = "pipeline"
	v.Responses = api.Returns[Response]()
	v.Problems = []string{api.CodeNotFound}
	var inQuery []api.Param
	for _, field := range v.fieldsOf(new(Request)) {
		if field.In == "path" {
			v.Params = append(v.Params, field.Param)
		} else {
			inQuery = append(inQuery, field.Param)
		}
	}

	if v.Method == http.MethodPost {
		v.Audit = true
		v.Params = append(v.Params, AuthorParam)
	}
	if v.hasBody() {
		v.MaxBody = MaxRequestBytes
		v.Request = api.Body{Type: reflect.TypeFor[Request]()}
		v.Problems = append(v.Problems, api.CodeTooLarge)
	}

	v.Params = append(v.Params, inQuery...)
	table = append(table, api.Table[Service]{{Endpoint: v.Endpoint, Handle: v.serve}}...)
	return v
}

func (v Verb[Request, Response]) hasBody() bool {
	return v.Method == http.MethodPost && v.fields == nil
}

func (v Verb[Request, Response]) fieldsOf(request *Request) []field {
	if v.fields == nil {
		return nil
	}

	return v.fields(request)
}

// withoutRequest adapts a method that has no arguments.
func withoutRequest[Response any](
	method func(Service, context.Context) (Response, error),
) func(Service, context.Context, None) (Response, error) {
	return func(service Service, ctx context.Context, _ None) (Response, error) { return method(service, ctx) }
}
