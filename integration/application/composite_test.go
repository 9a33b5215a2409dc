//go:build integration || full

package application_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// Without a gateway, the role api serves a composite route in the same way, and documents its query parameters.
func TestCompositeWithoutAGateway(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	echoQuery := func(w http.ResponseWriter, r *http.Request, _ *cqrsflow.App) error {
		return json.NewEncoder(w).Encode(r.URL.RawQuery)
	}
	app := runWith(t, cqrsflow.Config{},
		cqrsflow.Aggregate(order.Aggregate),
		cqrsflow.Route("GET /cart", noContent, cqrsflow.Public()),
		cqrsflow.Route("GET /offers", echoQuery, cqrsflow.Public()),
		cqrsflow.Compose(cqrsflow.Composite{Path: "/v1/home", Parts: []cqrsflow.CompositePart{
			{Name: "cart", Get: "/cart"},
			{Name: "offers", Get: "/offers?size={query.limit}"},
		}}))
	require.NoError(t, app.Ready(t.Context()))

	_, body := ask(app, "/v1/home?limit=1", "ada")
	assert.JSONEq(t, `{"cart": null, "offers": "size=1"}`, body)

	status, body := ask(app, "/v1/home?size=1", "ada")
	assert.Equal(t, http.StatusBadRequest, status, body)

	_, document := ask(app, "/openapi.json", "ada")
	assert.Equal(t, "limit", gjson.Get(document, `paths./v1/home.get.parameters.#(in=="query").name`).Str)
}
