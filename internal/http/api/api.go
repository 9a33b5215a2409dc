package api

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/commandapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/documents"
	"github.com/cqrsflow/cqrsflow/internal/http/api/queryapi"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// API is the http.Handler of commands and queries. It is safe for concurrent use.
type API struct {
	cfg Config
	// service checks permissions and runs queries.
	service *queryservice.Service
	server  *apicore.Server
	// operations are the routes with their descriptions. The documents are built from them.
	operations []documents.Operation
	documents  documents.Documents
}

// New returns an API. Its errors wrap event.ErrConfig.
func New(cfg Config) (*API, error) {
	a, err := newWithoutDocuments(cfg)
	if err != nil {
		return nil, err
	}

	if err := a.buildDocuments(); err != nil {
		return nil, err
	}

	return a, nil
}

// ServeHTTP serves a request.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) { a.server.ServeHTTP(w, r) }

// IsPublicRoute reports whether ServeHTTP would pass a request to a public custom route.
func (a *API) IsPublicRoute(r *http.Request) bool {
	if len(a.cfg.Routes.Routes) == 0 {
		return false
	}

	route := a.server.RouteOf(r)
	return route != nil && route.Custom && route.Open
}

// Queries returns the service that runs the queries of this API.
func (a *API) Queries() *queryservice.Service { return a.service }

// newWithoutDocuments returns an API whose documents are still empty.
func newWithoutDocuments(cfg Config) (*API, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	result := &API{cfg: cfg, service: cfg.newQueryService()}
	result.server = apicore.NewServer(apicore.Config{
		Aggregates:   cfg.Aggregates,
		Authenticate: cfg.Authenticate,
		ForeignLogin: cfg.ForeignLogin,
		Proxies:      cfg.Proxies,
		Tracer:       cfg.Tracer,
		Logger:       cfg.Logger,
	}, result.service)
	commands := commandapi.New(commandapi.Config{
		Aggregates:   cfg.Aggregates,
		Commands:     cfg.Commands,
		History:      cfg.History,
		Progress:     cfg.Progress,
		WaitFor:      cfg.WaitFor,
		Check:        cfg.Check,
		Assigner:     cfg.Assigner,
		Signer:       cfg.Signer,
		Preparer:     cfg.Preparer,
		MaxBody:      cfg.MaxBody,
		MaxBatchBody: cfg.MaxBatchBody,
		Logger:       cfg.Logger,
	}, result.service)
	queries := queryapi.New(queryapi.Config{
		Authenticate: cfg.Authenticate,
		Live:         cfg.Live,
		Now:          cfg.Now,
		Reactions:    cfg.Reactions,
		Server:       result.server,
	}, result.service)

	result.addRoutes(commands, queries)
	result.server.HandleLive(queries.ServeLive)
	return result, nil
}

// buildDocuments builds the documents from the routes.
func (a *API) buildDocuments() error {
	built, err := documents.Build(documents.Config{
		Operations:   a.operations,
		HasTenants:   a.service.HasTenants(),
		Aggregates:   a.cfg.Aggregates,
		Topics:       a.cfg.Topics,
		Outbound:     a.cfg.Outbound,
		Comments:     a.cfg.Comments,
		ForeignLogin: a.cfg.ForeignLogin,
		Described:    a.cfg.Described,
		Problems:     a.cfg.Problems,
	})
	if err != nil {
		return err
	}

	a.documents = *built // the routes already refer to this field
	return nil
}
