package httpapi_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestAReadModelThatIsBeingFilledHasNoResults(t *testing.T) {
	l := newLive(t)
	for _, query := range []struct {
		model, path string
		whenFilled  int
	}{
		{"orders", "/v1/orders", 200},
		{"orders", "/v1/orders/o-1", 404},
		{"history", "/v1/orders/o-1/events", 404},
		{"daily_sales", sales.ByDay.Path, 200},
	} {
		l.side.Reset(query.model)
		isRefused := func() bool { return l.get(query.path, "Prefer", "wait=0").Status == 503 }
		poll.Until(t, query.path+" is refused", isRefused)
		problem := l.get(query.path, "Prefer", "wait=0").Want(503).Problem()
		assert.Equal(t, "projection_behind", problem.Code)
		assert.Contains(t, problem.Detail, "being filled")

		l.side.MarkFilled(query.model)
		assert.Empty(t, l.get(query.path).Want(query.whenFilled).Header.Get("Cqrs-Stale"))
	}
}
