package browser

import (
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// The first page shows the indexes as failing if Elasticsearch has been down since the start. When the server itself
// stops, nothing on the page stays green.
func TestOutages(t *testing.T) {
	if os.Getenv("CQRSFLOW_BROWSER") == "" {
		t.Skip("CQRSFLOW_BROWSER is not set to the program of a Chromium")
	}

	s := startProgram(t, "./cmd/cqrsflow", "--elasticsearch-url", "http://127.0.0.1:1")
	b := open(t, s)
	b.login()
	b.do(chromedp.Navigate(b.url + "/console/"))
	b.until(`document.querySelector(".concerns")?.innerText.includes("Elasticsearch cannot be reached") === true`)
	b.until(`document.querySelector("#lane-order ~ .readers .dot.stopped") !== null`)
	if text := value[string](b, "document.body.innerText"); strings.Contains(text, "dial tcp") {
		t.Errorf("the page shows a chain of errors:\n%s", text)
	}

	b.check("outage", "/console/", readAxe(t))

	const colours = `new Set([...document.querySelectorAll(".dot")].map((d) => getComputedStyle(d).backgroundColor)).size`
	b.until(colours + " > 1")
	s.stop()
	b.until(colours + " === 1")
}
