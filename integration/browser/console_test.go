// Package browser tests the console, the school's live roster and the gateway's custom backends in Chromium, against
// the whole program on embedded servers. It is a module of its own, because nothing else needs the library that talks
// to the browser.
//
// CQRSFLOW_BROWSER is the browser's program; without it, the tests are skipped. CQRSFLOW_AXE is axe.min.js of
// the npm package axe-core, which checks whether people with disabilities can use a page; without it, that part is
// skipped. CQRSFLOW_SCREENSHOTS is a folder for pictures of all pages, which somebody should look at.
package browser

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// tab is a tab of the browser.
type tab struct {
	t   *testing.T
	ctx context.Context
	url string
}

func open(t *testing.T, s *system) *tab {
	t.Helper()
	path := os.Getenv("CQRSFLOW_BROWSER")
	// As root, Chromium does not start with its sandbox. Disabling it is safe, because only pages of this test are
	// opened.
	ctx, cancel := chromedp.NewContext(t.Context(),
		chromedp.WithAllocatorOptions(chromedp.NoSandbox, chromedp.ExecPath(path)))
	t.Cleanup(cancel)
	b := &tab{t: t, ctx: ctx, url: s.url}
	if err := chromedp.Listen(ctx, func(e any) {
		switch e := e.(type) { // such as something that the content security policy has blocked
		case *log.EventEntryAdded:
			if e.Entry.Level == "error" && !strings.Contains(e.Entry.Text, "net::ERR") &&
				!strings.Contains(e.Entry.Text, "status of 4") && !strings.Contains(e.Entry.Text, "status of 503") {
				t.Errorf("the browser logs %s: %s", e.Entry.URL, e.Entry.Text)
			}
		case *runtime.EventExceptionThrown:
			t.Errorf("the script fails: %+v", e.ExceptionDetails)
		}
	}); err != nil {
		t.Fatal(err)
	}

	return b
}

func (b *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, time.Minute)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		b.t.Fatal(err)
	}
}

// value returns the value of a JavaScript expression, which can be a promise.
func value[T any](b *tab, expression string) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, time.Minute)
	defer cancel()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	if err != nil {
		b.t.Fatalf("%.100s: %v", expression, err)
	}

	return v
}

// until waits until a JavaScript expression is true.
func (b *tab) until(expression string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, 30*time.Second)
	defer cancel()
	if _, err := chromedp.Run(ctx, chromedp.Poll[bool](expression)); err != nil {
		b.t.Fatalf("%s: %v\n%s", expression, err, value[string](b, "document.body.innerText"))
	}
}

func (b *tab) login() {
	b.t.Helper()
	b.do(chromedp.Navigate(b.url+"/console/login"), chromedp.SendKeys(chromedp.CSS("#email"), "admin@example.com"),
		chromedp.SendKeys(chromedp.CSS("#password"), password),
		chromedp.Click(chromedp.CSS("main button")), chromedp.WaitVisible(chromedp.CSS(".who")))
}

// look sets the size of the window and the colour scheme.
func (b *tab) look(width int64, scheme string) {
	b.t.Helper()
	b.do(chromedp.EmulateViewport(width, 800), chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return err
	}))
}

// measured has the measurements of a page: sizes in pixels and bytes, and the milliseconds until the first paint.
type measured struct {
	Width, Height, Header, Scrolled, Bytes, Paint float64
	// SmallText are texts of charts that are too small to read.
	SmallText []string
	// Hidden is true if the selected event is scrolled out of view in its list.
	Hidden bool
}

const measure = `(async () => {
	const loaded = performance.getEntriesByType("navigation")[0];
	const painted = await new Promise((done) => new PerformanceObserver((list) => done(list.getEntries()[0])).observe({ type: "paint", buffered: true }));
	return {
		Width: document.documentElement.scrollWidth, Height: document.documentElement.scrollHeight, Header: document.querySelector(".top")?.offsetHeight ?? 0, Scrolled: scrollY,
		Bytes: loaded.transferSize, Paint: painted.startTime,
		SmallText: [...document.querySelectorAll("svg text")].filter((t) => t.getBoundingClientRect().height < 10).map((t) => t.textContent),
		Hidden: [...document.querySelectorAll(".events [aria-current]")].some((event) => {
			const list = event.closest(".events").getBoundingClientRect(), place = event.getBoundingClientRect();
			return place.top < list.top || place.bottom > list.bottom;
		}),
	};
})()`

// Every page is readable at desktop and phone widths, in the light and the dark colour scheme, and passes the
// accessibility checks.
func TestPages(t *testing.T) {
	if os.Getenv("CQRSFLOW_BROWSER") == "" {
		t.Skip("CQRSFLOW_BROWSER is not set to the program of a Chromium")
	}

	axe := readAxe(t)
	s := start(t)
	s.fill()
	b := open(t, s)
	pages := []struct{ name, path string }{
		{"login", "/console/login"},
		{"register", "/account/register"},
		{"forgot", "/account/forgot"},
		{"home", "/console/"},
		{"consumers", "/console/consumers"},
		{"consumer", "/console/pipeline/orders"},
		{"seek", "/console/pipeline/purchases/seek"},
		{"flow", "/console/pipeline/order/commands"},
		{"list", "/console/lists/order"},
		{"filtered", "/console/lists/order?status=paid"},
		{"stream", "/console/streams/order/o-3"},
		{"long", "/console/streams/order/o-1"},
		{"time", "/console/streams/order/o-3?at=2020-01-01"},
		{"versions", "/console/streams/order/o-1?with=1&version=20"},
		{"form", "/console/send?aggregate=order&command=place"},
		{"pay", "/console/send?aggregate=order&command=pay&id=o-1&back=yes"},
		{"query", "/console/queries/sales/daily"},
		{"find", "/console/find?q=kind+of+blue"},
		{"nothing", "/console/find?q=nothing"},
		{"experiments", "/console/experiments"},
		{"experiment", "/console/experiments/shipping"},
		{"users", "/console/users"},
		{"account", "/console/account"},
		{"missing", "/console/none"},
		{"docs", "/docs"},
	}
	anonymous := 3
	for i, p := range pages {
		if i == anonymous {
			b.login()
			b.do(chromedp.Navigate(b.url+"/console/streams/order/o-2"), chromedp.Click(chromedp.CSS(".refused a")),
				chromedp.WaitVisible(chromedp.CSS("dt")))
			command := value[string](b, "location.pathname + location.search")
			b.do(chromedp.Navigate(b.url+"/console/users"), chromedp.Click(chromedp.CSS("tbody a")),
				chromedp.WaitVisible(chromedp.CSS(".danger")))
			pages = append(pages, struct{ name, path string }{"command", command}, struct{ name, path string }{
				"user",
				value[string](b, "location.pathname"),
			})
			break
		}

		b.check(p.name, p.path, axe)
	}

	pages = append(pages, struct{ name, path string }{"report", s.report()})
	for _, p := range pages[anonymous:] {
		b.check(p.name, p.path, axe)
	}
}

// readAxe returns the script that checks accessibility, or "".
func readAxe(t *testing.T) string {
	t.Helper()
	path := os.Getenv("CQRSFLOW_AXE")
	if path == "" {
		t.Log("accessibility is not checked: CQRSFLOW_AXE is not set to axe.min.js of the npm package axe-core")
		return ""
	}

	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	return string(text)
}

// check opens a page in each look, and checks it.
func (b *tab) check(name, path, axe string) {
	b.t.Helper()
	address := path
	if strings.HasPrefix(path, "/") {
		address = b.url + path
	}

	b.eachLook(name, func(title string, width int64) {
		b.do(chromedp.Navigate(address))
		b.checkCurrent(title, width, axe)
	})
}

// eachLook calls a function at the widths of a desktop and a phone, each in the light and the dark colour scheme.
func (b *tab) eachLook(name string, f func(title string, width int64)) {
	b.t.Helper()
	for _, width := range []int64{1280, 390} {
		for _, scheme := range []string{"light", "dark"} {
			b.look(width, scheme)
			f(fmt.Sprintf("%s-%d-%s", name, width, scheme), width)
		}
	}
}

// checkCurrent checks the layout and the accessibility of the current page, and saves a picture of it.
func (b *tab) checkCurrent(title string, width int64, axe string) {
	b.t.Helper()
	m := value[measured](b, measure)
	if m.Width > float64(width) || m.Header > 100 || m.Scrolled > 0 || m.Bytes > 150_000 || m.Hidden ||
		len(m.SmallText) > 0 {
		b.t.Errorf("%s: the layout or size exceeds its limits: %+v", title, m)
	}

	b.t.Logf("%s: %.0f bytes, painted after %.0f ms", title, m.Bytes, m.Paint)
	if axe != "" {
		value[bool](b, axe+";true")
		if found := value[string](b,
			`axe.run(document).then((r) => r.violations.map((v) => v.id + ": " + v.nodes.map((n) => n.html.slice(0, 200)).join("\n  ")).join("\n"))`); found != "" {
			b.t.Errorf("%s: axe finds\n%s", title, found)
		}
	}

	if dir := os.Getenv("CQRSFLOW_SCREENSHOTS"); dir != "" {
		take := chromedp.FullScreenshot(100)
		if m.Height > 15_000 { // too high for a full screenshot
			take = chromedp.CaptureScreenshot()
		}

		picture, err := chromedp.Run(b.ctx, take)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, title+".png"), picture, 0o600)
		}
		if err != nil {
			b.t.Error(err)
		}
	}
}

// A user finds an order, reads why it has its status, and sends a command. Meanwhile, the pages update themselves.
func TestDailyWork(t *testing.T) {
	if os.Getenv("CQRSFLOW_BROWSER") == "" {
		t.Skip("CQRSFLOW_BROWSER is not set to the program of a Chromium")
	}

	s := start(t)
	s.send("orders/o-1/place", `{"customer":"ada","lines":[`+line+`]}`, 200)
	b := open(t, s)
	b.login()

	// The slash key focuses the search field, and the search leads to the order.
	b.do(chromedp.KeyEvent("/"))
	b.until(`document.activeElement.id === "find"`)
	value[string](b, `document.activeElement.value = ""`) // this way of typing enters the slash, too, unlike a keyboard
	b.do(chromedp.SendKeys(chromedp.CSS("#find"), "o-1\r"), chromedp.WaitVisible(chromedp.CSS(".summary")))
	b.until(`document.querySelector(".summary").innerText.includes("Its status has been placed since")`)

	// A new event appears even while a link has the focus, and the link keeps the focus.
	b.do(chromedp.Focus(chromedp.CSS("#event-1")))
	s.send("orders/o-1/annotate", `{"text":"ring twice"}`, 200)
	b.until(`document.getElementById("event-2")?.innerText.includes("OrderAnnotated")`)
	if id := value[string](b, "document.activeElement.id"); id != "event-1" {
		t.Errorf("the focus is on %q", id)
	}

	// A command takes two clicks, and is not offered again.
	b.do(chromedp.Click(chromedp.CSS(`a[href*="command=pay"]`)), chromedp.WaitVisible(chromedp.CSS("#id")))
	if status := value[string](b,
		`fetch("/console/streams/order/o-1").then((r) => r.text()).then((t) => /status (\w+)"/.exec(t)[1])`); status !=
		"placed" {
		t.Errorf("after the first click, it is %s", status)
	}

	b.do(chromedp.Click(chromedp.CSS("main button.main")), chromedp.WaitVisible(chromedp.CSS(".note.good")))
	b.until(`document.querySelector("h1 .status").innerText === "paid" && !document.querySelector('a[href*="command=pay"]')`)

	// The stream is new, so the page offers no earlier day.
	if value[bool](b, `document.getElementById("ago-1") !== null`) {
		t.Error("the page offers a day before the stream's first event")
	}

	// For an older stream, the server adds such a link. One click shows the state at the end of that day.
	value[bool](b, `document.getElementById("asof").insertAdjacentHTML("afterbegin",
		'<a id="ago-1" data-here href="/console/streams/order/o-1?at=2020-01-01">Yesterday</a>');
		document.getElementById("ago-1").click(); true`)
	b.do(chromedp.WaitVisible(chromedp.CSS("#back")))
	b.until(`document.getElementById("main").innerText.includes("There were no events yet at this time.")`)

	// The home page shows the current activity, and reports when the server has stopped.
	b.do(chromedp.Navigate(b.url+"/console/"), chromedp.WaitVisible(chromedp.CSS("#lane-order")))
	for i := range 20 {
		s.send(fmt.Sprintf("orders/n-%d/place", i), `{"customer":"ada","lines":[`+line+`]}`, 200)
	}

	b.until(`document.querySelector("#lane-order ~ .stage b").innerText !== "0/s"`)
	s.stop()
	b.until(`document.getElementById("age").innerText.includes("does not respond")`)
}

// An operator pauses a reactor, reads the plan of a seek, executes the plan, and resumes the reactor.
func TestSeek(t *testing.T) {
	if os.Getenv("CQRSFLOW_BROWSER") == "" {
		t.Skip("CQRSFLOW_BROWSER is not set to the program of a Chromium")
	}

	s := start(t)
	s.send("orders/o-1/place", `{"customer":"ada","lines":[`+line+`]}`, 200)
	b := open(t, s)
	b.login()
	b.do(chromedp.Navigate(b.url+"/console/consumers"), chromedp.Click(chromedp.CSS("#consumer-purchases a")),
		chromedp.WaitVisible(chromedp.CSS("#reason")))

	// A refresh of the page keeps the reason, even if its field does not have the focus.
	b.do(chromedp.SendKeys(chromedp.CSS("#reason"), "wrong prices"), chromedp.Focus(chromedp.CSS("#pause button")))
	value[bool](b, `load(location.href).catch(() => false)`)
	b.do(chromedp.Click(chromedp.CSS("#pause button")), chromedp.WaitVisible(chromedp.CSS("#resume")))
	b.until(`document.querySelector("h1 .status").innerText === "paused"`)
	b.until(`document.getElementById("main").innerText.includes("wrong prices")`)

	b.do(chromedp.Click(chromedp.CSS("#resume a")), chromedp.WaitVisible(chromedp.CSS("#to")))
	b.do(chromedp.SendKeys(chromedp.CSS("#to"), "end\r"), chromedp.WaitVisible(chromedp.CSS("#execute")))
	b.do(chromedp.Click(chromedp.CSS("#execute button")), chromedp.WaitVisible(chromedp.CSS(".note.good")))
	b.do(chromedp.Click(chromedp.CSS("#resume button")), chromedp.WaitVisible(chromedp.CSS("#pause")))
	b.until(`document.querySelector("h1 .status").innerText === "running"`)
}
