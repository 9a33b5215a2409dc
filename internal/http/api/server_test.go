package api_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

func TestEndpointNeedsAPermission(t *testing.T) {
	for name, tc := range map[string]struct {
		permission api.Permission
		want       string
	}{
		"none":               {api.Permission{}, "GET /v1/things needs a permission"},
		"no action":          {api.AllRows(""), "GET /v1/things needs a permission"},
		"no operator action": {api.Operator(""), "GET /v1/things needs a permission"},
		"no role":            {api.WithRole(""), "GET /v1/things needs a permission"},
		"a role, which this router would not check": {api.WithRole("admin"), "needs an action"},
	} {
		t.Run(name, func(t *testing.T) {
			server := api.NewServer(api.Config{}, access.NewGuard(access.Config{}))
			err := server.Add(api.Route{Method: http.MethodGet, Path: "/v1/things", Permission: tc.permission})
			assert.ErrorIs(t, err, event.ErrConfig)
			assert.ErrorContains(t, err, tc.want)
			assert.Zero(t, server.EndpointOf(httptest.NewRequest(http.MethodGet, "/v1/things", nil)))
		})
	}
}

// An application may return the same problem from concurrent requests.
func TestProblemsAreNotChanged(t *testing.T) {
	shared := api.NewProblem(api.CodeNotFound, "It is gone.").With("A", "1")
	changed := shared.With("B", "2").Because(errors.ErrUnsupported)
	assert.Equal(t, http.Header{"A": {"1"}, "B": {"2"}}, ownHeader(changed))
	assert.Equal(t, http.Header{"A": {"1"}}, ownHeader(shared))
	assert.NotErrorIs(t, shared, errors.ErrUnsupported)
}

// ownHeader returns the headers that a problem writes, except for those that every problem has.
func ownHeader(problem *api.Problem) http.Header {
	written := func(p *api.Problem) http.Header {
		recorder := httptest.NewRecorder()
		p.Write(recorder, httptest.NewRequest(http.MethodGet, "/", nil), "t-1")
		return recorder.Header()
	}
	header := written(problem)
	for name := range written(api.NewProblem(problem.Code, "")) {
		header.Del(name)
	}

	return header
}
