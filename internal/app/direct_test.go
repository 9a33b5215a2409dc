package app

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

func TestWithoutGatewayEveryEndpointReachesItsBackend(t *testing.T) {
	endpoints := []api.Endpoint{
		{Path: "/v1/me", Backend: "identity"},
		{Path: "/v1/me/name", Backend: "identity"},
		{Path: "/.well-known/jwks.json", Backend: "identity"},
		{Path: "/", Backend: "console"},
		{Path: "/console/{path...}", Backend: "console"},
		{Path: "/v1/remote", Backend: "in another process"},
	}
	backends := map[string]http.Handler{}
	for _, name := range []string{"identity", "console"} {
		backends[name] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Via", name) })
	}

	handler, err := withoutGateway(&program.Services{
		Env:     &process.Env{Host: &process.Host{Settings: &config.Settings{}}},
		Program: &program.Program{Features: []*program.Feature{{Endpoints: endpoints}}},
	}, backends)
	require.NoError(t, err)

	for path, want := range map[string]string{
		"/v1/me": "identity", "/v1/me/name": "identity", "/.well-known/jwks.json": "identity",
		"/console": "console", "/console/jobs/show": "console",
		"/": "", "/v1/": "", "/v1/members": "", "/v1/remote": "", "/.well-known/other": "", "//console": "",
	} {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil))
		assert.Equal(t, want, w.Header().Get("Via"), path)
	}
}
