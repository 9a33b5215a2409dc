package proxy

import (
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// Route describes one or more operations: their methods and paths, the callers that may use them, and the backend.
type Route struct {
	// Methods are the HTTP methods of the route. GET includes HEAD.
	Methods []string
	// Path can have variables: {name} matches one segment. A final {name...} matches all remaining segments. A
	// trailing slash is significant: /orders and /orders/ are different paths.
	Path string
	// Backend is the name of the backend that handles the requests.
	Backend string
	// Parts replace Backend in a GET route whose response is composed of the responses of other routes: see package
	// compose.
	Parts []compose.Part
	// Open routes allow anonymous callers. Other routes require authentication, except with OptionalLogin. If Roles is
	// not empty, the caller needs one of the roles.
	Open  bool
	Roles []string
	// OptionalLogin admits requests without credentials. Unlike on an open route, all other requests are authenticated,
	// so the gateway rejects an invalid token, and counts a user's requests for that user.
	OptionalLogin bool
	// Public is for open routes whose backend authenticates requests without cookies or access tokens, as for a
	// webhook. The gateway does not check the origin, and passes on more headers (see webhookHeader).
	Public bool
	// Timeout is the time from the request's header to the end of the response. Default 20 s.
	Timeout time.Duration
	// Waits extends Timeout by the time in the request's Prefer: wait header: 10 s without the header, 60 s at most.
	Waits bool
	// MaxBody is the size limit of a request's body, in bytes. Default 1 MiB.
	MaxBody int64
	// Limits are the limits that a request counts against.
	Limits []RouteLimit
	// Audit writes every request to the audit log, not only rejected requests.
	Audit bool
	// Command means that the backend deduplicates requests by their Idempotency-Key. The gateway adds a key if the
	// request has none, so that the outcome can be queried even if there is no response. If the connection to the
	// backend breaks, the request is sent again.
	Command bool
	// Batch means that each line of the body counts against the limits like a request.
	Batch bool
	// EncodedSlash allows %2F inside a segment.
	EncodedSlash bool
	// ForwardToken passes the Authorization header on to a backend that is not Trusted, which can then act as the
	// caller until the token expires.
	ForwardToken bool
	// WebSocket allows GET requests to open a WebSocket (RFC 6455) to a backend on another host. Timeout then only
	// limits the handshake. The connection counts against the limits of Config.Streams.
	WebSocket bool

	// Pages means that the backend serves people in browsers, who are identified by a cookie. The gateway's errors are
	// pages, too. Mutating requests from other sites are rejected, even from the sites in Config.Origins.
	Pages bool

	// source is the file and line of the route. builtin is true for the routes of Defaults.
	source  string
	builtin bool
}

// RouteLimit is a rate limit together with the way in which requests are grouped for counting.
type RouteLimit struct {
	limit.Limit
	// By is ByPrincipal, ByAddress or ByRoute.
	By string
	// Shared means that the limit holds across all gateways, if they have Config.Counters.
	Shared bool
}

// These are the values of RouteLimit.By. With ByPrincipal, anonymous callers are counted by address.
const (
	ByPrincipal = "principal"
	ByAddress   = "address"
	ByRoute     = "route"
)

// Backend is a server that the gateway forwards requests to, or a group of servers behind one address.
type Backend struct {
	// Name is the name by which routes refer to the backend.
	Name string
	// Handler handles the requests in this process. Set either Handler or URL.
	Handler http.Handler
	// URL is the base URL of a server on another host, such as http://10.0.0.7:8080. If it has a path, that path is put
	// in front of the path of each request.
	URL string
	// StripPrefix, such as /billing, is removed from the path of each request to URL. The paths of all routes to the
	// backend must begin with it. Optional.
	StripPrefix string
	// Headers are set in each request to URL, by their canonical names. They replace the client's headers. Optional.
	Headers map[string]secret.Text
	// Keys sign the caller and the source address of a request to a server on another host. If Keys is nil, the server
	// does not learn who the caller is. The keys can sign for any principal, so each external backend needs separate
	// keys.
	Keys *signature.Keyring
	// Trusted marks a cqrsflow process on another host, such as one with the "api" role. Only trusted backends receive
	// the caller's access token and cqrsflow's cookies.
	Trusted bool
	// MaxInFlight limits the requests in progress. The same number of additional requests may wait, either for the
	// outcome of a command or because of Cqrs-After or Prefer. Default 512.
	MaxInFlight int
}

// Defaults for fields that are zero.
const (
	DefaultTimeout     = 20 * time.Second
	DefaultMaxBody     = 1 << 20
	DefaultMaxInFlight = 512
)

// isSafeMethod reports whether a method changes nothing.
func isSafeMethod(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
}
