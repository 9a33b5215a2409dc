package api

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// Endpoint declares an operation of the public port. The router, the OpenAPI document, the gateway's default routes and
// the paths that applications cannot use all follow from these values. An Endpoint needs no running process, so a
// gateway can list the endpoints of the other roles.
type Endpoint struct {
	// Path may contain variables, which are segments in braces. {aggregates} is the plural of a registered aggregate
	// type and {id} a stream ID; both are checked before the handler is called.
	Method, Path string
	Kind         Kind
	// Permission is required.
	Permission Permission
	// Params are the query parameters, and any other one is rejected. They also describe headers, and the variables of
	// the path other than {aggregates} and {id}.
	Params []Param
	// Live queries can also be served as server-sent events. The handler must read a single read model, and must call
	// BeginRead of the query service exactly once before it reads.
	Live bool
	// Download is true if the handler can also respond with CSV.
	Download bool
	// SelectsTenant is set by AsPublic.
	SelectsTenant bool

	// The following fields are for the gateway. A routes file can override them.

	// Backend is the handler behind the gateway. If it is empty, that is the router of the role "api".
	Backend string
	// Limits are the rate limits that a request counts against. The default is Requests.
	Limits []Limit
	// Timeout and MaxBody are zero for the gateway's defaults.
	Timeout time.Duration
	MaxBody int64
	// Waits extends Timeout by the time in the header Prefer. Queries, commands and batches always wait.
	Waits bool
	// Audit writes every request to the audit log, not only rejected requests.
	Audit bool
	// EncodedSlash allows %2F in the variables of the path.
	EncodedSlash bool

	// The following fields are for the documents, which omit an endpoint without an ID. If the path has {aggregates},
	// they list it once for each aggregate type: the ID is followed by the type's name, which also replaces
	// {aggregate} in About, and the tag is the type's plural.

	// ID is unique. Tag names the group. Summary is one line, and About is an optional longer description.
	ID, Tag, Summary, About string
	// Request is the zero value if there is no body.
	Request Body
	// Responses are the successful responses.
	Responses []Body
	// Of is the aggregate type of the states in the response, and List is the list that they come from, if any.
	Of   *aggregates.Type
	List *listing.List
	// Table is the table whose rows the response has, if any.
	Table *listing.Table
	// NoReadModel marks a query that cannot wait for positions.
	NoReadModel bool
	// Problems are the codes that the endpoint can return, in addition to those of all endpoints of its kind.
	Problems []string
}

// Kind is the protocol that an endpoint follows.
type Kind int

// The kinds of endpoints.
const (
	// Plain endpoints exchange JSON, without further conventions.
	Plain Kind = iota
	// A Query waits for the positions in Cqrs-After, and its response has an entity tag.
	Query
	// A Command is deduplicated by its Idempotency-Key, so the gateway can repeat it.
	Command
	// A Batch has a command in each line, which counts against the limits like a request.
	Batch
	// Custom endpoints belong to the application. Their variables and query parameters are not checked.
	Custom
	// A Page is for people in browsers, who are identified by a cookie.
	Page
)

// Limit is the name of one of the gateway's built-in rate limits.
type Limit string

// The built-in rate limits. The gateway defines their rates.
const (
	// Requests counts most requests of a caller.
	Requests Limit = "requests"
	// Lines counts the lines of batches, which do not use up a caller's other requests.
	Lines Limit = "lines"
	// Guesses counts logins.
	Guesses Limit = "guesses"
	// Accounts counts registrations, password resets and changes of credentials, which a flood of logins must not
	// block.
	Accounts Limit = "accounts"
	// Refreshes counts the refreshes of tokens, each of which is a write.
	Refreshes Limit = "refreshes"
	// Documents counts the requests for the API's documents, which are large, and compressed each time.
	Documents Limit = "documents"
)

// Body describes the body of a request or a response.
type Body struct {
	// Status is that of a response.
	Status int
	// Type is nil if there is no body.
	Type reflect.Type
	// Example is a value of Type. If it is nil, the documents derive one.
	Example any
	// ContentType is application/json by default.
	ContentType string
}

// Example returns a body with the type of a value, and with that value as its example.
func Example[T any](value T) Body { return Body{Type: reflect.TypeFor[T](), Example: value} }

// Returns declares a 200 with a T.
func Returns[T any]() []Body { return []Body{{Status: http.StatusOK, Type: reflect.TypeFor[T]()}} }

// ReturnsExample declares a response with the type of a value, and with that value as its example.
func ReturnsExample[T any](status int, value T) []Body {
	return []Body{{Status: status, Type: reflect.TypeFor[T](), Example: value}}
}

// NoContent declares a 204.
var NoContent = []Body{{Status: http.StatusNoContent}}

// Check returns an error that wraps event.ErrConfig if the endpoint cannot be served.
func (e Endpoint) Check() error {
	switch {
	case e.Method == "" || !strings.HasPrefix(e.Path, "/"):
		return fmt.Errorf("%w: the endpoint %q needs a method, and a path that begins with a slash", event.ErrConfig, e)
	case !e.Permission.isValid():
		return fmt.Errorf("%w: the endpoint %s needs a permission, or api.Public", event.ErrConfig, e)
	case e.ID != "" && e.Tag == "" && !e.IsPerAggregate():
		return fmt.Errorf("%w: the endpoint %s needs a tag for the documents", event.ErrConfig, e)
	}

	return nil
}

// String returns the method and the path.
func (e Endpoint) String() string { return e.Method + " " + e.Path }

// IsPerAggregate reports whether the path has the variable {aggregates}.
func (e Endpoint) IsPerAggregate() bool { return strings.Contains(e.Path, "{aggregates}") }

// AsPublic returns the endpoint as a public query. hasTenants reports whether its read model belongs to tenants.
func (e Endpoint) AsPublic(hasTenants bool) Endpoint {
	e.Permission = OptionalLogin
	e.SelectsTenant = hasTenants
	if hasTenants {
		tenant := TextParam(access.TenantParam,
			"The tenant. It is required without a login. A user can name only the tenant of the login.")
		e.Params = append(slices.Clip(e.Params), tenant)
	}

	return e
}

// IDOfPath derives a part of an ID from a path of the application: /v1/sales/{day} becomes sales_day.
func IDOfPath(path string) string {
	return strings.NewReplacer("/v1/", "", "/", "_", "-", "_", "{", "", "}", "").Replace(path)
}

// TagOfPath returns the segment of a path that follows /v1/.
func TagOfPath(path string) string { return strings.Split(path, "/")[2] }

// RootOfPath returns the beginning of a path that belongs to a single stage or feature: the first segment, or the first
// two if the first one is shared. It is "" for the path "/".
func RootOfPath(path string) string {
	start := 1
	for _, shared := range []string{"/v1/", "/.well-known/"} {
		if strings.HasPrefix(path, shared) {
			start = len(shared)
		}
	}

	if len(path) <= start {
		return ""
	}

	segment, _, _ := strings.Cut(path[start:], "/")
	return path[:start+len(segment)]
}
