package httpapi_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

func TestOverloadIsRefusedBeforePublishing(t *testing.T) {
	f := apitest.New(t)
	f.Processor.Backlog = func(*wire.Command) time.Duration { return 12500 * time.Millisecond }

	refused := f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody).Want(http.StatusServiceUnavailable)
	require.Equal(t, "3", refused.Header.Get("Retry-After"))
	require.Contains(t, refused.Problem().Detail, "overloaded")
	require.Empty(t, f.Processor.Published())

	f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody, "Prefer", "wait=13").Want(http.StatusOK)
	f.Do(http.MethodPost, "/v1/orders/o2/place", apitest.PlaceBody, "Prefer", "respond-async").Want(http.StatusAccepted)
	f.Do(http.MethodPost, "/v1/orders/o3/place", apitest.PlaceBody, "Prefer", "respond-async, wait=1").
		Want(http.StatusOK)
}

func TestNoLineOfABatchOvertakesARefusedOne(t *testing.T) {
	f := apitest.New(t)
	f.Processor.Backlog = func(c *wire.Command) time.Duration {
		if c.ID == "late" {
			return 12500 * time.Millisecond
		}

		return 0
	}

	batch := `{"aggregate":"order","id":"o1","command":"place","commandId":"late","data":` + apitest.PlaceBody + "}\n" +
		`{"aggregate":"order","id":"o2","command":"place","data":` + apitest.PlaceBody + "}\n" +
		`{"aggregate":"order","id":"o1","command":"pay"}`
	response := f.Do(http.MethodPost, "/v1/commands", batch, "Content-Type", apitest.NDJSON).Want(http.StatusOK)

	var statuses []int
	for line := range strings.Lines(response.Body) {
		statuses = append(statuses, apitest.Decode[struct{ Status int }](t, line).Status)
	}

	require.Equal(t, []int{503, 200, 503}, statuses)
	require.Equal(t, "3", response.Header.Get("Retry-After"))
	require.Len(t, f.Processor.Published(), 1)
}
