package browser

import (
	"fmt"
	"os"
	"testing"

	"github.com/chromedp/chromedp"
)

// An operator retries one group of dead jobs, drops a ticked job, redoes two events, and finds all that in the
// operations, in the finished jobs and on the page of a stream.
func TestJobs(t *testing.T) {
	if os.Getenv("CQRSFLOW_BROWSER") == "" {
		t.Skip("CQRSFLOW_BROWSER is not set to the program of a Chromium")
	}

	const dead = "/console/jobs?state=dead"
	axe := readAxe(t)
	s := startProgram(t, "./internal/testkit/mailshop")
	s.place("lost", "unknown")
	for i := range 52 {
		s.place(fmt.Sprintf("o-%d", i), "c-1")
	}

	b := open(t, s)
	b.login()
	b.openWith(dead, "50 of 53 jobs")
	b.follow("#next", "main:not(:has(#next)) #total", "3 of 53 jobs")

	// A job that dies after the preview matches the filter, but is not retried.
	b.do(chromedp.Navigate(b.url + dead))
	b.follow(`#groups a[href*="503"]`, `#error[value*="503"]`, "50 of 52 jobs")
	b.follow("#retry-all", "#confirm", "Retry 52 jobs?")
	s.place("late", "c-1")
	b.awaitPage(dead, "50 of 54 jobs")
	b.follow("#confirm button", "#result", "applied to 52 jobs.")

	b.openWith("/console/jobs", ">2 jobs<")
	b.follow("#show-finished", "#finished", "A missing row proves nothing")
	b.follow("#next", "main:not(:has(#next)) #finished", "got the status 503")
	b.do(chromedp.Navigate(b.url + "/console/streams/order/o-3"))
	b.follow("#finished tr:has(.succeeded) a:has(code)", "h1 a", "the mail for o-3 got the status 503")
	b.check("finished-job", value[string](b, "location.href"), axe)

	b.do(chromedp.Navigate(b.url + "/console/jobs"))
	b.do(chromedp.Click(chromedp.CSS(`#jobs tr:has(a[href$="/lost"]) input`)))
	b.follow("#drop-ticked", "#confirm", "Drop 1 job?")
	b.until(`!document.getElementById("confirm").checkValidity()`)
	b.do(chromedp.SendKeys(chromedp.CSS("#reason"), "told by phone"))
	b.follow("#confirm button", "#result", "applied to 1 job.")

	// The plan leaves out the dropped event.
	b.do(chromedp.Navigate(b.url+"/console/jobs/plan-redo?consumer=mails"),
		chromedp.SendKeys(chromedp.CSS("#streams"), "order/o-1\rorder/o-2\rorder/lost"))
	b.follow("#selection button", "#plan", "Not repeated: 1 event")
	b.follow("#confirm button", "#result", "applied to 2 jobs.")
	b.awaitPage(dead, ">3 jobs<")
	b.awaitPage("/console/operations", "told by phone")

	b.do(chromedp.Navigate(b.url + "/console/pipeline/purchases"))
	b.follow("#pause button", "#resume", "It was paused")
	b.do(chromedp.Navigate(b.url + "/console/pipeline/mails"))
	b.follow("#pause button", "#resume", "It was paused")
	b.awaitPage("/console/pipeline/purchases", "status paused")
	b.awaitPage("/console/pipeline/mails", "status paused")
	s.send("orders/lost/pay", "{}", 200)
	b.awaitPage("/console/streams/order/lost", "purchases</a> has yet to read event 2.")
	b.openWith("/console/streams/order/lost", "mails</a> has yet to read event 2.")
	b.follow("#jobs tr:has(.dropped) a", "h1 a", "told by phone")

	b.check("job", value[string](b, "location.href"), axe)
	b.check("jobs", "/console/jobs", axe)
	b.check("finished", "/console/jobs/finished", axe)
	b.check("finished-work", "/console/streams/order/o-1", axe)
	b.check("drop", "/console/jobs/drop?state=dead", axe)
	b.check("redo", "/console/jobs/plan-redo", axe)
	b.check("operations", "/console/operations", axe)
	b.check("work", "/console/streams/order/lost", axe)
}

func (s *system) place(order, customer string) {
	s.t.Helper()
	s.send("orders/"+order+"/place", fmt.Sprintf(`{"customer":%q,"lines":[%s]}`, customer, line), 200)
}

// follow clicks an element, waits for an element that only the next page has, and expects a text on that page.
func (b *tab) follow(clicked, awaited, text string) {
	b.t.Helper()
	b.do(chromedp.Click(chromedp.CSS(clicked)), chromedp.WaitVisible(chromedp.CSS(awaited)))
	b.until(fmt.Sprintf(`document.getElementById("main").innerText.includes(%q)`, text))
}

// awaitPage waits until a page contains some HTML. The tab stays on its current page.
func (b *tab) awaitPage(path, html string) {
	b.t.Helper()
	last := value[string](b, fmt.Sprintf(`(async () => {
		for (const end = Date.now() + 45000; ; await new Promise((next) => setTimeout(next, 200))) {
			const page = await (await fetch(%q)).text();
			if (page.includes(%q)) return "";
			if (Date.now() > end) return page;
		}
	})()`, path, html))
	if last != "" {
		b.t.Fatalf("want %s in %s:\n%s", html, path, last)
	}
}

// openWith opens a page as soon as it contains some HTML.
func (b *tab) openWith(path, html string) {
	b.t.Helper()
	b.awaitPage(path, html)
	b.do(chromedp.Navigate(b.url + path))
}
