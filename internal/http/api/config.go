package api

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"

	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/apidoc"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// Progress reports how far a read model is.
type Progress = readstore.Progress

// Config configures an API. Parts that are nil have no endpoints; at least one must be set.
type Config struct {
	// Aggregates are the registered types. Required.
	Aggregates []*aggregates.Type
	// Topics are described by the AsyncAPI document; without any, there is no such document.
	Topics   []Topics
	Commands Commands
	// Authenticate finds the principal of a request to an operation that needs a token. An error that wraps
	// event.ErrUnavailable means that it cannot be found at present, any other that the request is not authenticated.
	// After auth.ErrNoCredentials, the request is anonymous as far as Access permits that.
	// If nil, the principal is the one in the request's context.
	Authenticate Authenticate
	// ForeignLogin tells that Authenticate is that of another program, which may want something else than an access
	// token.
	ForeignLogin bool
	// Access decides who may do and see what. If nil, everyone may do and see everything.
	Access Access
	// Partitions returns the number of partitions that an aggregate type's topics have. Positions in other partitions
	// are refused; if nil, none are.
	Partitions func(aggregate string) int32
	History    History
	// Lists are the aggregate types with a list of their streams.
	Lists []List
	// CustomQueries are the queries that a program adds.
	CustomQueries []CustomQuery
	// Composites are the routes of a program whose responses are composed of others.
	Composites []compose.Route
	// Pipeline reports on all processes.
	Pipeline Pipeline
	Live     Live
	Extensions
	// Reactions returns the IDs of the commands that reactors may have sent for an event; nil if there are no reactors.
	Reactions func(e *event.Envelope) []string
	// Models are further read models in Postgres, including those of Lists and Own.
	Models []readstore.Model
	// DeadLetters is required if anything is read from SQL.
	DeadLetters DeadLetters
	// Progress has every read model that is read or can be waited for, by the projection's name.
	Progress map[string]Progress
	// WaitFor has the read models behind each word of Cqrs-Wait-For: by default sql, history and, if a list can be
	// searched, search. Read models without Progress count as behind.
	WaitFor map[string][]string
	// Signer signs commands, as the request's principal (principal.FromContext) instead of its own. If nil, no command
	// is signed; those of anonymous callers never are.
	Signer *principal.Signer
	// Comments has the comments of a program's own schemas, by the full name of the message or field, for the
	// documents.
	Comments map[string]string
	// MaxBody limits the body of a command, MaxBatchBody that of a batch, in bytes. The defaults are 1 MiB and 16 MiB.
	MaxBody, MaxBatchBody int64
	// Connections is the size of the PostgreSQL pool. A caller may use a quarter, a tenant at most half; 0 means no
	// limits.
	Connections int
	// Tracer starts a span for every request whose trace is sampled. If nil, there are no spans.
	Tracer oteltrace.Tracer
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// ReadPostgres sets what is read from Postgres for all aggregates: the history, and the progress of all read models.
// Live queries get a quarter of the connections.
func (c *Config) ReadPostgres(pool pgschema.DB, w *readstore.Waiter) {
	h := readstore.NewHistory(pool, c.Aggregates...)
	c.History, c.DeadLetters = h, h
	c.Connections = int(pool.Config().MaxConns)
	c.Live.Watch = w.Watch
	c.Live.Runs = int(pool.Config().MaxConns) / 4
	c.follow(w, slices.Concat([]readstore.Model{readstore.HistoryModel}, c.Models, c.MoreModels)...)
	for _, l := range c.Lists {
		c.Progress[l.States.Model(true).Name] = l.States.Searched(w) // of an index, or of the rows again
	}
}

func (c *Config) follow(w *readstore.Waiter, models ...readstore.Model) {
	if c.Progress == nil {
		c.Progress = map[string]Progress{}
	}

	for _, m := range models {
		c.Progress[m.Name] = w.Of(m)
	}
}

func (c *Config) validate() error {
	c.MaxBody = cmp.Or(c.MaxBody, 1<<20)
	c.MaxBatchBody = cmp.Or(c.MaxBatchBody, 16<<20)
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.Live.Streams == nil {
		c.Live.Streams = sse.New(sse.Config{})
	}

	if c.WaitFor == nil {
		var sql []string
		for _, m := range slices.Concat(c.MoreModels, c.Models) {
			sql = append(sql, m.Name)
		}

		c.WaitFor = map[string][]string{"sql": sql, "history": {readstore.HistoryModel.Name}}
		for _, l := range c.Lists {
			if len(l.Texts) > 0 {
				c.WaitFor["search"] = append(c.WaitFor["search"], l.States.Model(true).Name)
			}
		}
	}

	bad := func(format string, args ...any) error {
		return fmt.Errorf("%w: api: "+format, append([]any{event.ErrConfig}, args...)...)
	}
	switch {
	case len(c.Aggregates) == 0:
		return bad("Aggregates is empty")
	case c.MaxBody < 1:
		return bad("MaxBody is %d; it must be at least 1", c.MaxBody)
	case c.MaxBatchBody < c.MaxBody:
		return bad("MaxBatchBody is %d; it must be at least MaxBody, %d", c.MaxBatchBody, c.MaxBody)
	case c.DeadLetters == nil && (len(c.Lists) > 0 || c.History != nil):
		return bad("Parked is missing")
	}

	needed := map[string]bool{readstore.HistoryModel.Name: c.History != nil}
	for _, l := range c.Lists {
		needed[l.States.Model(false).Name], needed[l.States.Model(true).Name] = true, true
	}

	for _, o := range c.CustomQueries {
		needed[o.Reads.Name] = true
	}

	any := c.Commands != nil
	for name, there := range needed {
		any = any || there
		if there && c.Progress[name] == nil {
			return bad("Progress of %s is missing", name)
		}
	}

	if !any {
		return bad("there is nothing to serve")
	}

	return nil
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
		Connections:   c.Connections,
		HasLogin:      c.Authenticate != nil,
		Logger:        c.Logger,
	})
}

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
