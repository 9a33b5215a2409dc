package pages_test

import (
	"encoding/json"
	"net/http"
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

func TestTheFiltersOfRefusalsTakeWhatPeopleKnow(t *testing.T) {
	for filter, query := range map[string]string{
		"stream=order/o-1":            "aggregate=order&limit=50&stream=o-1",
		"aggregate=orders":            "aggregate=order&limit=50",
		"from=2026-01-31T09:00:07":    "from=2026-01-31T09%3A00%3A07Z&limit=50",
		"to=2026-01-31":               "limit=50&to=2026-01-31T00%3A00%3A00Z",
		"sender=grace%40example.org":  "limit=50&sender=user%3A" + graceID,
		"sender=Grace&code=not_found": "code=not_found&limit=50&sender=user%3A" + graceID,
	} {
		t.Run(filter, func(t *testing.T) {
			b := newPeopleFixture(t, "admin")
			b.api.responses["/v1/refusals"] = `{"items":[]}`
			b.api.responses["/v1/refusals?"+query] = `{"items":[{"code":"the_match"}]}`
			expectPage(t, b.get("/console/refusals?"+filter), http.StatusOK, "the_match")
		})
	}
}

func TestRefusalsSayWhatTheyLeaveOut(t *testing.T) {
	b := newPeopleFixture(t, "auditor")
	b.api.responses["/v1/refusals"] = `{"items":[]}`
	expectPage(t, b.get("/console/refusals?sender=user:u-2"), http.StatusOK, "the HTTP API itself has denied")

	for filter, want := range map[string]string{
		"sender=grace%40example.org": "you cannot look up users",
		"from=yesterday":             "must be a time",
	} {
		p := b.get("/console/refusals?" + filter)
		expectPage(t, p, http.StatusBadRequest, want, `name="code"`)
		expectAbsent(t, p, "no refused command")
	}
}

func TestARefusalHasLinksOnlyToPagesThatExist(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/refusals"] = `{"items":[
		{"aggregate":"order","stream":"o-1","claimedTenant":"order"}, {"aggregate":"order","stream":"o-2","tenant":"acme"},
		{"aggregate":"order","stream":"o 3"}, {"aggregate":"order"}, {"aggregate":"unknown","stream":"o-4"}]}`
	b.api.responses["/v1/pipeline"] = `{"aggregates":[{"aggregate":"order",
		"refusals":[{"stream":"order/o-1"},{"stream":"o 3"},{"stream":""}]}]}`

	for _, path := range []string{"/console/refusals", "/console/pipeline/order/commands"} {
		expectPage(t, b.get(path), http.StatusOK, "order/o-1", "o 3")
		expectAbsent(t, b.get(path), "/console/streams/", "/console/outcomes/")
	}
}

func TestAStreamWithoutEventsOffersCommands(t *testing.T) {
	const path, offer = "/console/streams/order/o-9", "command=place&amp;id=o-9"
	b := newFixture(t)
	b.login()
	expectPage(t, b.get(path), http.StatusNotFound, "has no events yet", offer)
	expectPage(t, b.get("/console/streams/customer/c-9"), http.StatusNotFound, "You cannot send a command")

	b.api.responses["/v1/refusals"] = `{"items":[{"code":"unknown"}]}`
	expectPage(t, b.get(path), http.StatusOK, "were refused", offer)

	b.api.responses["/v1/orders/o-9/state"] = `403 {"code":"permission_denied"}`
	expectPage(t, b.get(path), http.StatusNotFound, "has no events yet", offer)
}
