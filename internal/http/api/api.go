package api

import (
	"bytes"
	"net/http"
	"strings"

	"golang.org/x/sync/semaphore"

	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// API is the http.Handler of commands and queries. It is safe for concurrent use.
type API struct {
	cfg    Config
	routes []route
	// collections are the words that can follow /v1/.
	collections map[string]bool
	openapi     []byte
	asyncapi    []byte
	docs        []byte
	// service checks permissions and runs queries.
	service *queryservice.Service
	// bodyMemory bounds the memory of large request bodies, in bytes.
	bodyMemory *semaphore.Weighted
	// turns are those of live queries.
	turns *queryservice.Turns
}

// New returns an API. Its errors wrap event.ErrConfig.
func New(cfg Config) (*API, error) {
	a, err := undocumented(cfg)
	if err != nil {
		return nil, err
	}

	return a, a.document()
}

// Queries returns the service that runs the queries of this API.
func (a *API) Queries() *queryservice.Service { return a.service }

func undocumented(cfg Config) (*API, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	a := &API{
		cfg:         cfg,
		collections: map[string]bool{},
		bodyMemory:  semaphore.NewWeighted(largeBodies * cfg.MaxBatchBody),
	}
	a.turns = queryservice.NewTurns(cfg.Live.Runs)
	a.service = cfg.newQueryService()
	a.route()
	for i := range a.routes {
		rt := &a.routes[i]
		rt.segments = strings.Split(strings.TrimPrefix(rt.path, "/"), "/")
		if len(rt.segments) > 1 && rt.segments[0] == "v1" && rt.segments[1][0] != '{' {
			a.collections[rt.segments[1]] = true
		}
	}

	for _, t := range cfg.Aggregates {
		a.collections[t.Plural] = true
	}

	return a, nil
}

// route registers the operations of everything that is configured. If two match a path, the first one wins.
func (a *API) route() {
	add := func(rt route) { a.routes = append(a.routes, rt) }
	get := func(path string, handle func(*call) error, describe func(*document, *route), query ...param) {
		add(route{method: http.MethodGet, path: path, handle: handle, describe: describe, query: query})
	}
	if a.cfg.Pipeline != nil {
		get("/v1/pipeline", a.getPipeline, describePipeline)
		add(route{
			method: http.MethodPost,
			path:   "/v1/pipeline/{consumer}/retry",
			handle: a.retryParked,
			query:  retryParams,
			describe: describeRepair("retryParked", "Retry parked events",
				"Tries the events again that a consumer could not apply, and those behind them."),
		})
		add(route{
			method: http.MethodPost,
			path:   "/v1/pipeline/{consumer}/rebuild",
			handle: a.rebuild,
			describe: describeRepair("rebuildReadModel", "Rebuild a read model",
				"Builds a read model again from the log. Queries read the old one until the new one has caught up."),
		})
	}

	if a.cfg.Commands != nil {
		add(route{
			method:   http.MethodPost,
			path:     "/v1/{aggregates}/{id}/{command}",
			handle:   a.post,
			describe: describeCommands,
		})
	}

	a.routeEndpoints()
	a.routeLists()
	a.routeOwn()
	a.routeComposites()
	if a.cfg.History != nil {
		get("/v1/events", a.listRelated, describeRelated, relatedParams...)
		add(route{
			method:   http.MethodGet,
			path:     "/v1/{aggregates}/{id}/events",
			handle:   a.listEvents,
			describe: describeEvents,
			query:    eventParams,
			live:     true,
		})
		add(route{
			method:   http.MethodGet,
			path:     "/v1/{aggregates}/{id}/state",
			handle:   a.getState,
			describe: describeState,
			query:    stateParams,
			live:     true,
		})
		get("/v1/{aggregates}/{id}/preview", a.preview, describePreview)
		add(route{
			method: http.MethodGet, path: "/v1/{aggregates}/{id}/commands", handle: a.listCommands,
			describe: describeOutcomes, query: outcomeParams, live: true,
		})
		get("/v1/{aggregates}/{id}/commands/{commandId}", a.getCommand, describeOutcome,
			choice("content", "With `true`, the answer has the command itself, too.", "true"))
	}

	if a.cfg.Commands != nil {
		add(route{
			method: http.MethodPost, path: "/v1/commands", handle: a.postBatch, describe: describeBatch,
			anonymous: a.anonymousMayCommand,
		})
	}

	add(route{
		method: http.MethodGet, path: "/v1/principal", handle: a.getPrincipal, describe: describePrincipal,
		anonymous: noAnonymous,
	})
	open := func(path string, handle func(*call) error) {
		add(route{method: http.MethodGet, path: path, handle: handle, open: true})
	}
	open("/openapi.json", a.serveOpenAPI)
	if len(a.cfg.Topics) > 0 {
		add(route{method: http.MethodGet, path: "/asyncapi.json", handle: a.serveAsyncAPI, anonymous: noAnonymous})
	}

	open("/docs", a.serveDocs)
}

func (a *API) serveOpenAPI(c *call) error { return c.writeStatic("application/json", a.openapi) }

// pagePolicy forbids pages to load anything or to run scripts: everything that they need is in them.
const pagePolicy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; base-uri 'none'; " +
	"form-action 'none'"

func (a *API) serveAsyncAPI(c *call) error { return c.writeStatic("application/json", a.asyncapi) }

// serveDocs puts the address that the browser uses into the examples.
func (a *API) serveDocs(c *call) error {
	c.w.Header().Set("Content-Security-Policy", pagePolicy)
	host, secure := c.r.Host, c.r.TLS != nil
	// a gateway on another host, which passes on none of the client's own
	if h := c.r.Header.Get("X-Forwarded-Host"); h != "" {
		host = h
		secure = c.r.Header.Get("X-Forwarded-Proto") == "https"
	}

	if strings.Trim(host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-:[]") != "" {
		host = exampleHost
	}
	if secure {
		host = "https://" + host
	}

	return c.writeStatic("text/html; charset=utf-8", bytes.ReplaceAll(a.docs, []byte(exampleHost), []byte(host)))
}

// exampleHost stands for this server until its address is known.
const exampleHost = "localhost:8080"
