package apiserver

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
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

func TestNoLineOfABatchOvertakesARefusedOne(t *testing.T) {
	f := newFixture(t)
	f.processor.backlog = func(c *wire.Command) time.Duration {
		if c.ID == "late" {
			return 12500 * time.Millisecond
		}

		return 0
	}

	batch := `{"aggregate":"order","id":"o1","command":"place","commandId":"late","data":` + placeBody + "}\n" +
		`{"aggregate":"order","id":"o2","command":"place","data":` + placeBody + "}\n" +
		`{"aggregate":"order","id":"o1","command":"pay"}`
	response := f.do(http.MethodPost, "/v1/commands", batch, "Content-Type", ndjson).want(http.StatusOK)

	var statuses []int
	for line := range strings.Lines(response.body) {
		statuses = append(statuses, decode[struct{ Status int }](t, line).Status)
	}

	require.Equal(t, []int{503, 200, 503}, statuses)
	require.Equal(t, "3", response.header.Get("Retry-After"))
	require.Len(t, f.processor.mu.published, 1)
}
