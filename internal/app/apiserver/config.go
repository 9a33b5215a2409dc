package apiserver

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/http/documents"
	"github.com/cqrsflow/cqrsflow/internal/http/routeapi"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// defaultMaxBody is the default of Config.MaxBody.
const defaultMaxBody = 1 << 20

// Config configures an API. The endpoints of a field that is nil, such as Commands or Pipeline, are not served.
// There must be commands or queries to serve.
type Config struct {
	// Aggregates are the registered aggregate types. Required.
	Aggregates []*aggregates.Type
	// Topics are described by the AsyncAPI document.
	Topics []documents.Topics
	// Guard checks the permissions of callers. Required.
	Guard *access.Guard
	// Reads runs the queries. Required.
	Reads *queryserver.Service
	// Commands publishes commands.
	Commands producerserver.HTTPCommands
	// Authenticate identifies the principal of a request to an operation that needs a token. An error that wraps
	// event.ErrUnavailable means that the credentials cannot be verified at present. After authn.ErrNoCredentials, the
	// request continues anonymously if a policy permits that. Any other error means that the request is not
	// authenticated. If Authenticate is nil, the principal is taken from the request's context.
	Authenticate api.Authenticate
	// ForeignLogin is true if the application provides Authenticate, which may then expect other credentials than an
	// access token.
	ForeignLogin bool
	// Proxies are the trusted proxies in front of this process. Shared limits count anonymous callers by address.
	Proxies api.Proxies
	// Composites are the application's routes that combine the responses of other routes.
	Composites []compose.Route
	// CustomRoutes are the application's routes.
	CustomRoutes routeapi.Config
	// Admin and Monitor serve the API for operators. Set both or neither.
	Admin   operator.Admin
	Monitor operator.Monitor
	// Streams limits and checks the connections of live queries. A gateway in the same process shares it. If it is nil,
	// the default limits of package sse apply.
	Streams *sse.Streams
	// FeatureEndpoints are the endpoints that the features declare, including those of other backends.
	FeatureEndpoints []api.Endpoint
	api.Extensions
	// Reactions returns the IDs of the commands that reactors may have sent for an event. It is nil if there are no
	// reactors.
	Reactions func(e *event.Envelope) []string
	// Signer signs commands on behalf of the request's principal (principal.FromContext). If nil, no command is signed.
	// The commands of anonymous callers are signed only if they are prepared.
	Signer *signature.Signer
	// Preparer fills in the prepared fields of commands. It may be nil if no command has such fields.
	Preparer producerserver.HTTPPreparer
	// Comments contains the comments of the application's schemas, by the full name of the message or field. The
	// documents show them.
	Comments map[string]string
	// MaxBody limits the body of a command, in bytes. The default is 1 MiB.
	MaxBody int64
	// MaxBatchBody limits the body of a batch, in bytes. The default is 16 MiB.
	MaxBatchBody int64
	// MaxCommand limits a command after it has been encoded as protobuf, in bytes. The default is 960,000.
	MaxCommand int
	// Now returns the time at which previews are decided. The default is time.Now.
	Now func() time.Time
	// Tracer starts a span for every request whose trace is sampled. If nil, there are no spans.
	Tracer oteltrace.Tracer
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

func (c *Config) setDefaults() {
	c.MaxBody = cmp.Or(c.MaxBody, defaultMaxBody)
	c.MaxBatchBody = cmp.Or(c.MaxBatchBody, api.DefaultMaxBatchBody)
	c.MaxCommand = cmp.Or(c.MaxCommand, maxsize.Command(0))
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.Streams == nil {
		c.Streams = sse.New(sse.Config{})
	}
}

// validate sets the defaults and checks the configuration.
func (c *Config) validate() error {
	c.setDefaults()

	switch {
	case len(c.Aggregates) == 0:
		return configErrorf("Aggregates is empty")
	case c.Reads == nil || c.Guard == nil:
		return configErrorf("Reads or Guard is missing")
	case c.MaxBody < 1:
		return configErrorf("MaxBody is %d; it must be at least 1", c.MaxBody)
	case c.MaxBatchBody < c.MaxBody:
		return configErrorf("MaxBatchBody is %d; it must be at least MaxBody, %d", c.MaxBatchBody, c.MaxBody)
	case c.Commands == nil && !c.Reads.HasQueries():
		return configErrorf("there is nothing to serve")
	}

	return nil
}

func configErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: api: %s", event.ErrConfig, fmt.Sprintf(format, args...))
}
