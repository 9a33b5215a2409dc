package cqrsflowtest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// limitPolicy also reads the total, so that a command can end its own permission.
const limitPolicy = `@id("limit") forbid (principal == User::"limited", action == Action::"order.v1.AddLine", resource)
	when { context.command.quantity > 100 || resource.totalCents + 100 * context.command.quantity > 15000 };`

func TestTheProcessorShowsPoliciesTheCommand(t *testing.T) {
	testmode.RequireServers(t)
	_, err := Client(t, selfShipping).Do(t.Context(), "limited-1", &orderv1.PlaceOrder{
		Customer: "limited",
		Lines:    []*orderv1.Line{{Sku: "first", Quantity: 1, Price: &typev1.Money{Amount: "1", Currency: "USD"}}},
	})
	require.NoError(t, err)

	post := func(path, body string, header http.Header) *httptest.ResponseRecorder {
		r, w := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body)), httptest.NewRecorder()
		r.Header = header
		r.Header.Set("User", "limited")
		Start(t).App.ServeHTTP(w, r)
		return w
	}
	line := func(quantity int) string {
		return fmt.Sprintf(`{"sku": "s%d", "quantity": %[1]d, "price": {"amount": "1", "currency": "USD"}}`, quantity)
	}
	add := func(key string, quantity int) int {
		header := http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {key}}
		return post("/v1/orders/limited-1/add-line", line(quantity), header).Code
	}

	require.Equal(t, http.StatusForbidden, add("a", 101))
	require.Equal(t, http.StatusOK, add("b", 100))
	require.Equal(t, http.StatusForbidden, add("c", 100), "the total is too high now")
	require.Equal(t, http.StatusOK, add("b", 100), "a retry of the accepted command")
	require.Equal(t, http.StatusForbidden, add("b", 101), "its key does not permit another body")

	const item = `{"aggregate": "order", "id": "limited-1", "command": "add-line", "data": %s}` + "\n"
	batch := post("/v1/commands", fmt.Sprintf(item+item, line(102), line(2)),
		http.Header{"Content-Type": {"application/x-ndjson"}})
	require.Regexp(t, `(?s)"status":403.*"status":200`, batch.Body.String())
}
