package pages_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestRefusals(t *testing.T) {
	b := newFixture(t)
	b.login()
	quoted, _ := json.Marshal(hostile)
	b.api.responses["/v1/refusals"] = `{"cursor": "next",
		"groups": [{"sender": "service:billing", "code": "order_unknown", "count": 910, "last": "2026-01-01T00:00:00Z"}],
		"items": [{"aggregate": "order", "stream": "o-9", "time": "2026-01-01T00:00:00Z", "commandId": "c-1",
			"sender": ` + string(quoted) + `, "detail": ` + string(quoted) + `}]}`
	b.api.responses["/v1/orders/o-9/state"] = `404 {"status": 404, "code": "not_found"}`

	list := b.get("/console/refusals?code=order_unknown").body
	assert.Contains(t, list, ">910<")
	assert.Contains(t, list, "code=order_unknown&amp;cursor=next", "the next page keeps the filter")
	assert.Contains(t, list, "&lt;script&gt;alert(1)")
	assert.NotContains(t, list, "<script>alert")

	const explanation = "These commands were sent to it, and were refused."
	assert.Contains(t, b.get("/console/streams/order/o-9").body, explanation)
	b.api.responses["/v1/refusals"] = `{"items": []}`
	assert.NotContains(t, b.get("/console/streams/order/o-9").body, explanation)
}
