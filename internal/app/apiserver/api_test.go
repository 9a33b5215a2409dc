package apiserver_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/apiserver"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

func TestConfig(t *testing.T) {
	all := apitest.Types(t)
	commands := apitest.NewProcessor(all)
	for name, s := range map[string]apitest.Setup{
		"no aggregates": {},
		"nothing":       {Aggregates: all},
		"no progress": {
			Aggregates: all,
			Sources:    queryserver.Sources{CustomQueries: []queryserver.CustomQuery{apitest.NoSales()}},
		},
		"no dead letters": {
			Aggregates: all,
			Sources: queryserver.Sources{
				Lists:    []queryserver.List{apitest.ListOf(t, all[0], enginetest.Orders, &apitest.Rows{})},
				Progress: map[string]readstore.Progress{"orders": &apitest.ReadModel{}},
			},
		},
		"body":  {Aggregates: all, Config: apiserver.Config{Commands: commands, MaxBody: -1}},
		"batch": {Aggregates: all, Config: apiserver.Config{Commands: commands, MaxBody: 10, MaxBatchBody: 5}},
	} {
		if _, err := newAPI(s); !errors.Is(err, event.ErrConfig) {
			t.Errorf("%s: %v", name, err)
		}
	}

	commandsOnly := apitest.Setup{Aggregates: all, Config: apiserver.Config{Commands: commands}}
	if _, err := newAPI(commandsOnly); err != nil {
		t.Errorf("commands only: %v", err)
	}
}

// A gateway forwards only the endpoints that the features declare.
func TestARouteOfAFeatureMustBeDeclared(t *testing.T) {
	endpoint := api.Endpoint{Method: http.MethodGet, Path: "/v1/things", Permission: api.Public}
	otherMethod := endpoint
	otherMethod.Method = http.MethodPost
	cfg := apitest.New(t).Config
	cfg.Routes = []api.Route{{Endpoint: endpoint, Handle: func(*api.Call) error { return nil }}}

	for name, declared := range map[string][]api.Endpoint{"nothing": nil, "another method": {otherMethod}} {
		cfg.FeatureEndpoints = declared
		_, err := apiserver.New(cfg)
		assert.ErrorIs(t, err, event.ErrConfig, name)
		assert.ErrorContains(t, err, "GET /v1/things, which is missing from its Endpoints", name)
	}

	cfg.FeatureEndpoints = []api.Endpoint{endpoint}
	_, err := apiserver.New(cfg)
	assert.NoError(t, err)
}

func newAPI(s apitest.Setup) (*apiserver.API, error) {
	cfg, err := s.APIConfig()
	if err != nil {
		return nil, err
	}

	return apiserver.New(cfg)
}
