package apiserver

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/wire"
)

func TestOverloadIsRefusedBeforePublishing(t *testing.T) {
	f := newFixture(t)
	f.processor.backlog = func(*wire.Command) time.Duration { return 12500 * time.Millisecond }

	refused := f.do(http.MethodPost, "/v1/orders/o1/place", placeBody).want(http.StatusServiceUnavailable)
	require.Equal(t, "3", refused.header.Get("Retry-After"))
	require.Contains(t, refused.problem().Detail, "overloaded")
	require.Empty(t, f.processor.mu.published)

	f.do(http.MethodPost, "/v1/orders/o1/place", placeBody, "Prefer", "wait=13").want(http.StatusOK)
	f.do(http.MethodPost, "/v1/orders/o2/place", placeBody, "Prefer", "respond-async").want(http.StatusAccepted)
	f.do(http.MethodPost, "/v1/orders/o3/place", placeBody, "Prefer", "respond-async, wait=1").want(http.StatusOK)
}
