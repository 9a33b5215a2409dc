package api

import (
	"errors"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
)

func TestEndpointNeedsAPermission(t *testing.T) {
	for name, tc := range map[string]struct {
		permission Permission
		want       string
	}{
		"none":               {Permission{}, "GET /v1/things needs a permission"},
		"no action":          {AllRows(""), "GET /v1/things needs a permission"},
		"no operator action": {Operator(""), "GET /v1/things needs a permission"},
		"no role":            {WithRole(""), "GET /v1/things needs a permission"},
		"a role, which this router would not check": {WithRole("admin"), "needs an action"},
	} {
		t.Run(name, func(t *testing.T) {
			server := NewServer(Config{}, access.NewGuard(access.Config{}))
			err := server.Add(Route{Method: http.MethodGet, Path: "/v1/things", Permission: tc.permission})
			assert.ErrorIs(t, err, event.ErrConfig)
			assert.ErrorContains(t, err, tc.want)
			assert.Empty(t, server.routes)
		})
	}
}

// An application may return the same problem from concurrent requests.
func TestProblemsAreNotChanged(t *testing.T) {
	shared := NewProblem(CodeNotFound, "It is gone.").With("A", "1")
	changed := shared.With("B", "2").Because(errors.ErrUnsupported)
	assert.Equal(t, http.Header{"A": {"1"}, "B": {"2"}}, changed.header)
	assert.Equal(t, http.Header{"A": {"1"}}, shared.header)
	assert.NotErrorIs(t, shared, errors.ErrUnsupported)
}
