package httpapi_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func TestALiveQueryOfOneStreamIgnoresOtherStreams(t *testing.T) {
	for _, suffix := range []string{"", "/state", "/events"} {
		t.Run("o-1"+suffix, func(t *testing.T) {
			t.Parallel()
			// Each read asks whether its read model is being filled. The busy stream is watched in the other one.
			busy, isCounted := "/v1/orders/o-2", func(model string) bool { return model == "history" }
			if suffix == "" {
				busy, isCounted = "/v1/orders/o-2/state", func(model string) bool { return model == "orders" }
			}

			var checks atomic.Int64
			l := newLive(t, func(s *apitest.Setup) {
				s.IsFilling = func(model readstore.Model) bool {
					if isCounted(model.Name) {
						checks.Add(1)
					}

					return false
				}
			})
			annotate := func(stream, text string) {
				outcome := l.side.Command("order", stream, &orderv1.AnnotateOrder{Text: text}, time.Now())
				require.Equal(t, event.Accepted, outcome.Kind)
			}
			for _, stream := range []string{"o-1", "o-2"} {
				line := &orderv1.Line{Sku: "x", Quantity: 1, Price: &typev1.Money{Amount: "1", Currency: "EUR"}}
				place := &orderv1.PlaceOrder{Customer: "c", Lines: []*orderv1.Line{line}}
				l.side.Command("order", stream, place, time.Now())
			}

			l.get("/v1/orders/o-1" + suffix).Want(http.StatusOK)
			checksPerRun := checks.Swap(0)
			require.Positive(t, checksPerRun)

			quiet := livetest.Open(t, http.StatusOK, l.url+"/v1/orders/o-1"+suffix)
			other := livetest.Open(t, http.StatusOK, l.url+busy)
			for i := range 8 {
				annotate("o-2", fmt.Sprint("note ", i))
				other.Until(t, fmt.Sprint("note ", i))
			}

			// The runs are the first, one when the watch has begun, and one when it has learned the version.
			assert.LessOrEqual(t, checks.Load()/checksPerRun, int64(3))

			began := time.Now()
			annotate("o-1", "own note")
			quiet.Until(t, "own note")
			assert.Less(t, time.Since(began), reads.LiveRefresh/2, "the change must not wait for the periodic run")
		})
	}
}
