package pages_test

import (
	"net/http"
	"testing"
)

func TestTheOverviewShowsDeadlines(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/pipeline"] = `{"aggregates":[{"aggregate":"order"}],"consumers":[
		{"name":"order.payBy","kind":"deadline","running":true,"waiting":3,"reads":[{"aggregate":"order"}]}]}`

	expectPage(t, b.get("/console/"), http.StatusOK, "<strong>order.payBy</strong>", "3 due")
	expectAbsent(t, b.get("/console/pipeline/order.payBy"), "Topic", "Consumer group", "lag-chart")
}

func TestAStreamShowsItsPendingDeadlines(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("ring twice")
	b.api.responses["/v1/orders/o-1/state"] = `{"version":2,"state":{
		"payBy":"2026-05-02T08:00:00Z","delivery":{"until":"2026-05-03T09:00:00Z"},
		"invoice":{"payBy":"2026-05-04T10:00:00Z"}}}`
	b.api.responses["/v1/pipeline/consumers"] = `{"items":[
		{"name":"order.payBy","kind":"deadline"},
		{"name":"order.delivery.until","kind":"deadline","pause":{}},
		{"name":"order.remindAt","kind":"deadline"},
		{"name":"invoice.payBy","kind":"deadline"}]}`

	p := b.get("/console/streams/order/o-1")

	expectPage(t, p, http.StatusOK,
		`order.payBy</a> is due at <time datetime="2026-05-02T08:00:00Z">`,
		`order.delivery.until</a> is due at <time datetime="2026-05-03T09:00:00Z">`,
		"It is paused.")
	expectAbsent(t, p, "order.remindAt", "invoice.payBy")
}
