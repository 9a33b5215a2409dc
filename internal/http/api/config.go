package api

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/commandapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/documents"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/queryapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/routeapi"
	"github.com/cqrsflow/cqrsflow/internal/http/apidoc"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/internal/wire/signature"
)

// The defaults of Config.MaxBody and Config.MaxBatchBody.
const (
	defaultMaxBody      = 1 << 20
	defaultMaxBatchBody = 16 << 20
)

// Config configures an API. The endpoints of a field that is nil, such as Commands or History, are not served. At
// least one of Commands, History, Lists and CustomQueries must be set.
type Config struct {
	// Aggregates are the registered aggregate types. Required.
	Aggregates []*aggregates.Type
	// Topics are described by the AsyncAPI document. If Topics is empty, that document is not served.
	Topics []documents.Topics
	// Commands publishes commands.
	Commands commandapi.Commands
	// Authenticate identifies the principal of a request to an operation that needs a token. An error that wraps
	// event.ErrUnavailable means that the credentials cannot be verified at present. After auth.ErrNoCredentials, the
	// request continues anonymously if Access permits that. Any other error means that the request is not
	// authenticated. If Authenticate is nil, the principal is taken from the request's context.
	Authenticate apicore.Authenticate
	// ForeignLogin is true if the application provides Authenticate, which may then expect other credentials than an
	// access token.
	ForeignLogin bool
	// Proxies are the trusted proxies in front of this process. Shared limits count anonymous callers by address.
	Proxies httpserver.Proxies
	// Access decides the permissions of callers. If nil, every caller may do and see everything.
	Access queryservice.Access
	// Partitions returns the number of partitions of an aggregate type's topics. A position in a partition that does
	// not exist is rejected. If nil, all partitions are accepted.
	Partitions func(aggregate string) int32
	// History reads the events, past states and outcomes of streams.
	History queryservice.History
	// Lists are the lists of the aggregate types that have one.
	Lists []queryservice.List
	// CustomQueries are the queries that the application adds.
	CustomQueries []queryservice.CustomQuery
	// Composites are the application's routes that combine the responses of other routes.
	Composites []compose.Route
	// Routes are the application's custom routes.
	Routes routeapi.Config
	// Pipeline reports the status of all processes.
	Pipeline pipelineapi.Pipeline
	// Live configures live queries.
	Live queryapi.Live
	Extensions
	// Reactions returns the IDs of the commands that reactors may have sent for an event. It is nil if there are no
	// reactors.
	Reactions func(e *event.Envelope) []string
	// Models are the read models in PostgreSQL other than the history, including the models of Lists and CustomQueries.
	Models []readstore.Model
	// DeadLetters reports whether a stream is dead-lettered. It is required if Lists or History is set.
	DeadLetters queryservice.DeadLetters
	// Progress reports how far each read model has advanced, by the projection's name. It needs an entry for every
	// read model that a query reads or that a caller can wait for.
	Progress map[string]readstore.Progress
	// Guard detects that progress was lost during a query. See queryservice.Config.
	Guard func() (confirm func(context.Context) error)
	// IsFilling is that of queryservice.Config.
	IsFilling func(readstore.Model) bool
	// WaitFor maps each value of the header Cqrs-Wait-For to read models. The default values are sql, history and, if a
	// list can be searched, search. A read model without an entry in Progress is reported as behind.
	WaitFor map[string][]string
	// Signer signs commands on behalf of the request's principal (principal.FromContext). If nil, no command is signed.
	// The commands of anonymous callers are signed only if they are prepared.
	Signer *signature.Signer
	// Preparer fills in the prepared fields of commands. It may be nil if no command has such fields.
	Preparer commandapi.Preparer
	// Comments contains the comments of the application's schemas, by the full name of the message or field. The
	// documents show them.
	Comments map[string]string
	// MaxBody limits the body of a command, in bytes. The default is 1 MiB.
	MaxBody int64
	// MaxBatchBody limits the body of a batch, in bytes. The default is 16 MiB.
	MaxBatchBody int64
	// Connections is the size of the PostgreSQL pool. One caller may use a quarter of the pool, and one tenant at most
	// half. Zero means no limits.
	Connections int
	// Now returns the time at which previews are decided. The default is time.Now.
	Now func() time.Time
	// Tracer starts a span for every request whose trace is sampled. If nil, there are no spans.
	Tracer oteltrace.Tracer
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// ReadPostgres sets the fields that are backed by PostgreSQL and shared by all aggregates: the history, the dead
// letters and the progress of all read models. Live queries get a quarter of the connections. cipher is nil in a
// program without personal data.
func (c *Config) ReadPostgres(pool pgschema.DB, waiter *readstore.Waiter, cipher personal.Cipher) {
	history := readstore.NewHistory(pool, cipher, c.Aggregates...)
	c.History = history
	c.DeadLetters = history
	c.Connections = int(pool.Config().MaxConns)
	c.Guard = waiter.Guard
	c.IsFilling = waiter.IsFilling
	c.Live.Watch = waiter.Watch
	c.Live.Runs = c.Connections / 4

	if c.Progress == nil {
		c.Progress = map[string]readstore.Progress{}
	}

	for _, model := range slices.Concat([]readstore.Model{readstore.HistoryModel}, c.Models, c.MoreModels) {
		c.Progress[model.Name] = waiter.Of(model)
	}

	for _, list := range c.Lists {
		// A search reads the search index if there is one, and otherwise the rows of the list.
		searchModel := list.States.SearchModel()
		c.Progress[searchModel.Name] = list.States.SearchProgress(waiter)
	}
}

func (c *Config) setDefaults() {
	c.MaxBody = cmp.Or(c.MaxBody, defaultMaxBody)
	c.MaxBatchBody = cmp.Or(c.MaxBatchBody, defaultMaxBatchBody)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.Live.Streams == nil {
		c.Live.Streams = sse.New(sse.Config{})
	}
	if c.WaitFor == nil {
		c.WaitFor = c.defaultWaitFor()
	}
}

// defaultWaitFor returns the default of Config.WaitFor.
func (c *Config) defaultWaitFor() map[string][]string {
	var sqlModels []string
	for _, model := range slices.Concat(c.MoreModels, c.Models) {
		sqlModels = append(sqlModels, model.Name)
	}

	waitFor := map[string][]string{"sql": sqlModels, "history": {readstore.HistoryModel.Name}}
	for _, list := range c.Lists {
		if len(list.SearchFields) > 0 {
			waitFor["search"] = append(waitFor["search"], list.States.SearchModel().Name)
		}
	}

	return waitFor
}

// validate sets the defaults and checks the configuration.
func (c *Config) validate() error {
	c.setDefaults()

	switch {
	case len(c.Aggregates) == 0:
		return configErrorf("Aggregates is empty")
	case c.MaxBody < 1:
		return configErrorf("MaxBody is %d; it must be at least 1", c.MaxBody)
	case c.MaxBatchBody < c.MaxBody:
		return configErrorf("MaxBatchBody is %d; it must be at least MaxBody, %d", c.MaxBatchBody, c.MaxBody)
	case c.DeadLetters == nil && (len(c.Lists) > 0 || c.History != nil):
		return configErrorf("DeadLetters is missing")
	}

	models := c.queriedModels()
	for _, name := range models {
		if c.Progress[name] == nil {
			return configErrorf("Progress of %s is missing", name)
		}
	}

	if c.Commands == nil && len(models) == 0 {
		return configErrorf("there is nothing to serve")
	}

	return nil
}

// queriedModels returns the names of the read models that queries read. A name can occur more than once.
func (c *Config) queriedModels() []string {
	var names []string
	if c.History != nil {
		names = append(names, readstore.HistoryModel.Name)
	}

	for _, list := range c.Lists {
		names = append(names, list.States.Model().Name, list.States.SearchModel().Name)
	}

	for _, custom := range c.CustomQueries {
		names = append(names, custom.Reads.Name)
	}

	return names
}

func configErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: api: %s", event.ErrConfig, fmt.Sprintf(format, args...))
}

// NewQueryService returns the query service of a configuration, for a process that serves no HTTP API. Its errors wrap
// event.ErrConfig.
func NewQueryService(cfg Config) (*queryservice.Service, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	return cfg.newQueryService(), nil
}

func (c *Config) newQueryService() *queryservice.Service {
	return queryservice.New(queryservice.Config{
		Aggregates:    c.Aggregates,
		Access:        c.Access,
		Partitions:    c.Partitions,
		History:       c.History,
		DeadLetters:   c.DeadLetters,
		Lists:         c.Lists,
		CustomQueries: c.CustomQueries,
		Progress:      c.Progress,
		Guard:         c.Guard,
		IsFilling:     c.IsFilling,
		Connections:   c.Connections,
		HasLogin:      c.Authenticate != nil,
		Logger:        c.Logger,
	})
}

// Extensions contains the additions of features to the API. The zero value adds nothing.
type Extensions struct {
	// Endpoints are additional queries.
	Endpoints []queryapi.Endpoint
	// Operations are additional operations for operators.
	Operations []operator.Operation
	// MoreModels are the read models that Endpoints read.
	MoreModels []readstore.Model
	// Check validates a decoded command before it is published. A non-nil result rejects the request.
	Check func(t *aggregates.Type, command any) *event.FieldError
	// Assigner chooses the variants that decide commands.
	Assigner commandapi.Assigner
	// Described are operations that other services serve at the same address. The OpenAPI document includes them.
	Described []apidoc.Operation
	// Problems are the problems that only the Described operations return.
	Problems []apidoc.Problem
	// Outbound are the outbound topics. The AsyncAPI document includes them.
	Outbound []documents.OutboundTopic
}
