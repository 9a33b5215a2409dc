package proxy

import (
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// Route describes one or more operations: their methods and paths, who may use them, and who answers.
type Route struct {
	// Methods are the HTTP methods of the route. GET includes HEAD.
	Methods []string
	// Path can have variables: {name} matches one segment, and {name...} at the end all that follow.
	Path string
	// Backend is the name of the backend that answers.
	Backend string
	// Parts replace Backend in a GET route whose response is composed of those of other routes: see package compose.
	Parts []compose.Part
	// Open routes need no caller. All others do. If there are Roles, the caller needs one of them.
	Open  bool
	Roles []string
	// Timeout is the time from the request's header to the end of the answer. Default 20 s.
	Timeout time.Duration
	// Waits adds the time that the request's Prefer: wait asks for: 10 s without the header, 60 s at most.
	Waits bool
	// MaxBody is the size limit of a request's body, in bytes. Default 1 MiB.
	MaxBody int64
	// Limits are the limits that a request counts against.
	Limits []RouteLimit
	// Audit writes every request to the audit log, not only refused ones.
	Audit bool
	// Command means that the backend recognizes repeated requests by their Idempotency-Key. A request without one gets
	// one, so that its outcome can be queried even if there is no answer. If its connection breaks, it is sent again.
	Command bool
	// Batch means that each line of the body counts against the limits like a request.
	Batch bool
	// EncodedSlash allows %2F inside a segment.
	EncodedSlash bool

	// Pages means that the backend serves people in browsers, who are identified by a cookie. Its own error pages are
	// shown. Pages of other sites cannot change anything, not even those of Config.Origins.
	Pages bool

	// where is the file and line of the route. builtin is set for routes of Defaults.
	where   string
	builtin bool
}

// RouteLimit is a limit and what it is counted by.
type RouteLimit struct {
	limit.Limit
	// By is ByPrincipal, ByAddress or ByRoute.
	By string
}

// What a limit is counted by. With ByPrincipal, anonymous callers are counted by address.
const (
	ByPrincipal = "principal"
	ByAddress   = "address"
	ByRoute     = "route"
)

// Backend is a server, or several behind one address.
type Backend struct {
	// Name is the name by which routes refer to it.
	Name string
	// Handler answers in this process. Set either Handler or URL.
	Handler http.Handler
	// URL is the base URL of a server on another host, such as http://10.0.0.7:8080.
	URL string
	// Keys sign the caller and the source of a request for a server on another host (see Trust). If nil, it does not
	// learn who the caller is. Whoever has the keys can sign as anybody, so each foreign backend needs its own.
	Keys *principal.Keyring
	// Trusted is for cqrsflow's own roles on other hosts. Only these get the caller's access token and cqrsflow's
	// cookies.
	Trusted bool
	// MaxInFlight limits the requests in progress. As many more may wait: for the outcomes of their commands, or as
	// Cqrs-After and Prefer ask for. Default 512.
	MaxInFlight int
}

// Defaults for fields that are zero.
const (
	DefaultTimeout     = 20 * time.Second
	DefaultMaxBody     = 1 << 20
	DefaultMaxInFlight = 512
)

// safe reports whether a method changes nothing.
func safe(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
}
