package browser

import (
	"fmt"
	"os"
	"testing"

	"github.com/chromedp/chromedp"
)

// The first page shows what has happened before it was opened, and a consumer's page shows how its lag develops.
func TestOverview(t *testing.T) {
	if os.Getenv("CQRSFLOW_BROWSER") == "" {
		t.Skip("CQRSFLOW_BROWSER is not set to the program of a Chromium")
	}

	axe := readAxe(t)
	s := start(t)
	s.send("orders/o-1/place", `{"customer":"ada","lines":[`+line+`]}`, 200)
	s.send("orders/o-1/ship", "{}", 409)
	s.send("orders/o-1/pay", "{}", 200)
	b := open(t, s)
	b.login()

	const totalsOfOrders = `[...document.querySelectorAll("#totals-order .num")].map((cell) => cell.innerText).join()`
	b.until(totalsOfOrders + ` === "1,2,2,1"`)
	b.until(`document.getElementById("latest").innerText.includes("OrderPaid")`)
	s.send("orders/an-order-whose-id-is-much-longer-than-a-phone-is-wide/place",
		`{"customer":"ada","lines":[`+line+`]}`, 200)
	b.until(totalsOfOrders + ` === "2,3,3,1"`)
	b.check("overview", "/console/", axe)
	b.follow(`#latest a[href$="/o-1?version=1"]`, ".events [aria-current]", "OrderPlaced")

	b.do(chromedp.Navigate(b.url + "/console/pipeline/orders"))
	b.until(`/Rows of \S+\.states\s+2\b/.test(document.getElementById("progress").innerText)`)
	b.until(`document.getElementById("topics").innerText.includes(".order.events")`)
	b.check("history", "/console/pipeline/history", axe)

	b.do(chromedp.Navigate(b.url + "/console/pipeline/purchases"))
	b.follow("#pause button", "#resume", "It was paused")
	b.until(`document.querySelector("h1 .status").innerText === "paused"`)
	for i := range 20 {
		s.send(fmt.Sprintf("orders/n-%d/place", i), `{"customer":"ada","lines":[`+line+`]}`, 200)
	}

	// The chart keeps its first sample while the page refreshes itself, and ends at the peak.
	b.until(`Number(document.getElementById("lag-peak").innerText) >= 20`)
	b.until(`/^M0\.00 \d\d.*L100\.00 0\.00$/.test(document.getElementById("lag-line").getAttribute("d"))`)
	b.until(`document.getElementById("lag-plot").clientHeight > 80`)
	b.eachLook("lag", func(title string, width int64) { b.checkCurrent(title, width, axe) })
}
