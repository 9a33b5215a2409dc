package program

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/app/apiserver"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// The router of the API never sees the endpoints of other backends, so the program checks them.
func TestFeatureEndpointNeedsAPermission(t *testing.T) {
	endpoint := api.Endpoint{Method: http.MethodGet, Path: "/v1/things", Backend: "things"}
	_, err := New(FeaturePart(Feature{Name: "things", Endpoints: []api.Endpoint{endpoint}}))
	assert.ErrorContains(t, err, "GET /v1/things needs a permission")
}

func TestReservedPaths(t *testing.T) {
	assert.ElementsMatch(t, []string{
		"/v1/commands", "/v1/events", "/v1/pipeline", "/v1/principal", "/v1/refusals",
		"/docs", "/openapi.json", "/asyncapi.json",
	}, reservedPaths(apiserver.Endpoints()))

	ofFeatures := []api.Endpoint{{Path: "/"}, {Path: "/console/{path...}"}, {Path: "/.well-known/jwks.json"}}
	assert.Equal(t, []string{"/console", "/.well-known/jwks.json"}, reservedPaths(ofFeatures))
}
