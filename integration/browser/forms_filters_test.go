package browser

import (
	"regexp"
	"strings"
	"time"

	"github.com/chromedp/chromedp"
)

// placeAndPay gives the trial an order with two events. It returns the time of the first one, in the browser's zone.
func (x *trial) placeAndPay() time.Time {
	x.t.Helper()
	x.s.place(x.id, x.id)
	x.s.send("orders/"+x.id+"/pay", "{}", 200)
	text := regexp.MustCompile(`"placedAt":"([^"]+)"`).FindStringSubmatch(x.get("orders/" + x.id))[1]
	placed, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		x.t.Fatal(err)
	}

	return placed.In(browserLocation)
}

const pickerLayout = "2006-01-02T15:04:05"

var filterCases = []formCase{
	{form: "layout.html /console/find", run: func(x *trial) {
		x.placeAndPay()
		x.openAsAdmin("/console/")
		search := func() { // The form has no button.
			x.fill("#find", "order/"+x.id)
			x.navigate(func() { x.do(chromedp.SendKeys(chromedp.CSS("#find"), "\r")) })
		}
		search()
		switch x.way {
		case afterBack:
			x.back()
			search()
		case afterReload:
			x.reload()
		}

		x.expectText("Its status has been paid")
	}},
	{form: "list.html /console/lists/{{.Aggregate.Name}}", run: func(x *trial) {
		placed := x.placeAndPay()
		x.openAsAdmin("/console/lists/order")
		x.submit(submission{
			values: []string{
				"#f-customer", x.id, "#f-status", "paid",
				"#f-placedFrom", placed.Format(time.DateOnly), "#f-placedTo", placed.Format("2006-01-02 15:04"),
			},
			button: "main details .row button",
			want:   "1 order",
		})
		x.expectText(placed.Format("2006-01-02 15:04"))
	}},
	{form: "query.html /console/queries/{{.Name}}", run: func(x *trial) {
		day := x.placeAndPay().UTC().Format(time.DateOnly)
		x.openAsAdmin("/console/queries/sales/daily")
		x.submit(submission{values: []string{"#f-from", day}, button: "main button", want: "USD"})
		x.expectText("Times are in UTC.")
	}},
	{form: "stream.html #pick-time", run: func(x *trial) {
		placed := x.placeAndPay()
		x.openAsAdmin("/console/streams/order/" + x.id)
		x.expectText(placed.Format(time.DateTime))
		before := placed.Add(-time.Second)
		x.submit(submission{
			values: []string{"#at", before.Format(pickerLayout)},
			button: "#pick-time button",
			want:   "What was recorded by " + before.Format(time.DateTime) + ".999.",
		})
	}},
	{form: "stream.html #compare", run: func(x *trial) {
		x.placeAndPay()
		x.openAsAdmin("/console/streams/order/" + x.id)
		x.submit(submission{
			values: []string{"#with", "1", "#beside", "2"},
			button: "#compare button",
			want:   "Two versions",
		})
	}},
	{form: "stream.html #slider", run: func(x *trial) {
		x.placeAndPay()
		x.openAsAdmin("/console/streams/order/" + x.id)
		// The script submits this form whenever the slider moves.
		slide := func() {
			x.fill("#version", "1")
			value[bool](x.tab, `document.getElementById("version").dispatchEvent(new Event("input"))`)
			x.awaitScript(`location.search === "?version=1" && document.readyState === "complete"`)
		}
		slide()
		switch x.way {
		case doubleClick, unguarded:
			slide()
		case afterBack:
			x.press("a.brand")
			x.back()
		case afterReload:
			x.reload()
		}

		x.expectText("OrderPlaced event 1")
	}},
	{form: "refusals.html /console/refusals", run: func(x *trial) {
		placed := x.placeAndPay()
		x.s.send("orders/"+x.id+"/pay", "{}", 409)
		x.await("the refusal", func() bool { return strings.Contains(x.get("refusals?stream="+x.id), x.id) })
		x.openAsAdmin("/console/refusals")
		x.submit(submission{
			values: []string{
				"#stream", "order/" + x.id, "#code", "order_already_paid",
				"#from", placed.Add(-time.Second).Format(pickerLayout),
				"#to", placed.Add(time.Hour).Format(pickerLayout),
			},
			button: "main form button",
			want:   "PayOrder",
		})
	}},
	{form: "users.html /console/users", run: func(x *trial) {
		x.openAsAdmin("/console/users")
		x.submit(submission{
			values: []string{"#q", "clerk@example.com"},
			button: "main form button",
			want:   "Sample clerk",
		})
		if strings.Contains(x.text(), "Sample auditor") {
			x.t.Error("the page has other users")
		}
	}},
	{form: "jobs.html #filter", run: func(x *trial) {
		x.deadJob()
		x.openAsAdmin("/console/jobs")
		x.submit(submission{
			values: []string{"#consumer", "mails", "#state", "dead", "#stream", "order/" + x.id, "#newer", "1h"},
			button: "#filter button",
			want:   "\n1 job\n",
		})
	}},
	{form: "finished.html #filter", run: func(x *trial) {
		x.openAsAdmin("/console/jobs/finished")
		x.submit(submission{
			values: []string{"#consumer", "mails", "#stream", "order/" + x.id, "#older", "30m"},
			button: "#filter button",
			want:   "No finished job matches.",
		})
	}},
	{form: "operations.html /console/operations", run: func(x *trial) {
		x.setPaused("purchases", false)
		x.s.send("pipeline/purchases/pause?reason="+x.id, "", 200)
		x.openAsAdmin("/console/operations?consumer=orders")
		x.submit(submission{values: []string{"#consumer", "purchases"}, button: "main form button", want: x.id})
	}},
}
