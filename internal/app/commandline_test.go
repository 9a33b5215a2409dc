package app

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
)

func TestCommandLineRefusesCallsThatNeedAProcess(t *testing.T) {
	a := newApp(nil, nil, Options{})
	a.run.setStarted(&stages{})

	require.NoError(t, a.AwaitStart(t.Context()))
	require.ErrorIs(t, a.Ready(t.Context()), event.ErrConfig)

	response := httptest.NewRecorder()
	a.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/v1/orders", nil))
	assert.Equal(t, http.StatusServiceUnavailable, response.Code)

	registry, err := SchemaRegistryOf(a.newContext(t.Context()))
	require.NoError(t, err)
	assert.Nil(t, registry)
}
