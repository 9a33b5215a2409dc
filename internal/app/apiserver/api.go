package apiserver

import (
	"net/http"
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/documents"
)

// API is the http.Handler of commands and queries. It is safe for concurrent use.
type API struct {
	cfg    Config
	server *api.Server
	// endpoints are those of the core and of the application.
	endpoints []api.Endpoint
	documents documents.Documents
}

// New returns an API. Its errors wrap event.ErrConfig.
func New(cfg Config) (*API, error) {
	a, err := NewWithoutDocuments(cfg)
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
	if len(a.cfg.CustomRoutes.Routes) == 0 {
		return false
	}

	endpoint := a.server.EndpointOf(r)
	return endpoint.Kind == api.Custom && endpoint.Permission == api.Public
}

// NewWithoutDocuments is like New, but leaves the documents empty. It is for tests that create many APIs, because
// building the documents takes longer than everything else.
func NewWithoutDocuments(cfg Config) (*API, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	result := &API{cfg: cfg}
	result.server = api.NewServer(api.Config{
		Aggregates:   cfg.Aggregates,
		Authenticate: cfg.Authenticate,
		ForeignLogin: cfg.ForeignLogin,
		Proxies:      cfg.Proxies,
		Tracer:       cfg.Tracer,
		Logger:       cfg.Logger,
	}, cfg.Guard)
	return result, result.addRoutes()
}

// buildDocuments builds the documents from the endpoints.
func (a *API) buildDocuments() error {
	built, err := documents.Build(documents.Config{
		Endpoints:    slices.Concat(a.endpoints, a.cfg.FeatureEndpoints),
		HasTenants:   a.cfg.Guard.HasTenants(),
		Aggregates:   a.cfg.Aggregates,
		Topics:       a.cfg.Topics,
		Outbound:     a.cfg.Outbound,
		Comments:     a.cfg.Comments,
		ForeignLogin: a.cfg.ForeignLogin,
		Problems:     a.cfg.Problems,
	})
	if err != nil {
		return err
	}

	a.documents = *built // the routes already refer to this field
	return nil
}
