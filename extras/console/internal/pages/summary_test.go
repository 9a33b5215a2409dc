package pages_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/extras/console/internal/pages"
)

const (
	summaryPath = "/v1/events/summary"
	someSummary = `{"totals":[
		{"aggregate":"order","streams":{"value":4000,"precision":"exact"},
			"events":{"value":1200000,"precision":"estimated"},
			"accepted":{"value":900000,"precision":"estimated"},"refused":{"value":5000,"precision":"atLeast"}},
		{"aggregate":"customer","streams":{"value":21,"precision":"exact"},"events":{"value":35,"precision":"exact"},
			"accepted":{"value":35,"precision":"exact"},"refused":{"value":0,"precision":"exact"}}],
		"latest":[{"aggregate":"order","stream":"o-1","sequence":2,"type":"order.v1.OrderPaid",
			"recordedTime":"2026-05-02T08:00:00Z"}]}`
	idlePipeline = `{"aggregates":[{"aggregate":"order"}],"consumers":[
		{"name":"history","kind":"projection","running":true,"rebuildable":true,"lag":1300,
			"group":"shop.history.v3","version":3,"schemaVersion":7,"reads":[
			{"aggregate":"order","topic":"shop.order.events","lag":1000,
				"partitions":[{"partition":0,"owner":"a","offset":4000,"end":5000,"lag":1000}]},
			{"aggregate":"order","topic":"shop.order.outcomes","lag":300,
				"partitions":[{"partition":0,"owner":"a","offset":7,"end":-1,"lag":-1}]}]}]}`
	unavailable = `503 {"code":"unavailable","title":"Unavailable"}`
)

func TestTheOverviewShowsWhatHasHappened(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/pipeline"] = idlePipeline
	b.api.responses[summaryPath] = someSummary

	expectPage(t, b.get("/console/"), http.StatusOK,
		`<dt>Streams</dt><dd>4,021</dd>`,
		`<dt>Events</dt><dd><span class="inexact">about</span> 1,200,000</dd>`,
		`<dt>Refused commands</dt><dd><span class="inexact">at least</span> 5,000</dd>`,
		"estimated from a sample", `href="/console/refusals?aggregate=order"`,
		`<a href="/console/streams/order/o-1?version=2">OrderPaid</a>`,
		"1,300 behind") // in both topics of the lane
}

func TestThePartsOfTheOverviewFailSeparately(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/pipeline"] = idlePipeline
	expectPage(t, b.get("/console/"), http.StatusOK, `id="lane-order"`, "does not serve the history")

	b.api.responses[summaryPath] = unavailable
	expectPage(t, b.get("/console/"), http.StatusOK, `id="lane-order"`, "cannot be read from the history")
	expectAbsent(t, b.get("/console/"), "Totals")

	b.api.responses["/v1/pipeline"] = unavailable
	b.api.responses[summaryPath] = someSummary
	expectPage(t, b.get("/console/"), http.StatusOK, "Unavailable", "OrderPaid", `data-live="2"`)
}

func TestTheOverviewDoesNotWaitForAHistoryThatHangs(t *testing.T) {
	b := newFixture(t, func(c *pages.Config) {
		api := c.API
		c.Timeout = 24 * time.Hour
		c.API = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == summaryPath {
				<-r.Context().Done()
				return
			}

			api.ServeHTTP(w, r)
		})
	})
	b.login()
	b.api.responses["/v1/pipeline"] = idlePipeline

	expectPage(t, b.get("/console/"), http.StatusOK, `id="lane-order"`, "cannot be read from the history")
}

func TestAUserWithoutHistoriesSeesNoTotals(t *testing.T) {
	b := newFixture(t)
	b.api.responses["/v1/me"] = `{"id":"u-2","name":"Bob","roles":[]}`
	b.login()
	b.api.responses[summaryPath] = `{"totals":[],"latest":[]}`

	p := b.get("/console/")

	expectPage(t, p, http.StatusOK, `href="/console/lists/order"`)
	expectAbsent(t, p, "Totals", "Latest events", "data-live")
}

func TestAConsumersPageShowsItsOffsetsAndItsSize(t *testing.T) {
	const page, sizePath = "/console/pipeline/history", "/v1/pipeline/history/size"
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/pipeline"] = idlePipeline

	b.api.responses[sizePath] = `{"tables":[{"table":"v3.events","rows":{"value":1200000,"precision":"estimated"}}]}`
	expectPage(t, b.get(page), http.StatusOK,
		"<code>shop.history.v3</code>", "3, with schema version 7", `data-lag="1300"`,
		"<code>shop.order.events</code>", `<td class="num">4,000</td><td class="num">5,000</td>`,
		"<code>shop.order.outcomes</code>", `<td class="num">7</td><td class="num">unknown</td>`,
		`Rows of <code>v3.events</code></dt><dd><span class="inexact">about</span> 1,200,000`)

	b.api.responses[sizePath] = `{"index":"orders-1","documents":{"value":0,"precision":"exact"}}`
	expectPage(t, b.get(page), http.StatusOK, "Documents of <code>orders-1</code></dt><dd>0</dd>")

	b.api.responses[sizePath] = unavailable
	expectPage(t, b.get(page), http.StatusOK, "cannot be counted at the moment", "shop.order.events")

	b.api.responses[sizePath] = `{}`
	expectAbsent(t, b.get(page), "Rows", "Documents")
}
