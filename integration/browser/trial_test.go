package browser

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

// way is how a user submits a form.
type way string

const (
	once        way = "once"
	doubleClick way = "double-click"
	// unguarded is a double click without the script that prevents a second request, as without JavaScript.
	unguarded   way = "unguarded"
	afterBack   way = "back"
	afterReload way = "reload"
)

var ways = []way{once, doubleClick, unguarded, afterBack, afterReload}

const (
	// browserZone is eight hours behind UTC all year.
	browserZone = "Etc/GMT+8"
	// clickInterval is the time between the clicks of a double click.
	clickInterval = 120 * time.Millisecond
)

var browserLocation = time.FixedZone(browserZone, -8*60*60)

// sharedTab is the tab that all trials use.
type sharedTab struct {
	*tab
	// user is the address of the user who is logged in, if that is a sample user.
	user string
	// documents counts the pages that the tab has begun to show.
	documents atomic.Int64
}

func openInZone(t *testing.T, s *system) *sharedTab {
	t.Helper()
	b := open(t, s)
	b.look(1280, "light")
	call(b, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: browserZone})
	shared := &sharedTab{tab: b}
	if err := chromedp.Listen(b.ctx, func(e any) {
		if _, ok := e.(*page.EventFrameNavigated); ok {
			shared.documents.Add(1)
		}
	}); err != nil {
		t.Fatal(err)
	}

	return shared
}

// call sends a command to the browser.
func call[P, R any](b *tab, command cdp.Command[P, R], params P) {
	b.t.Helper()
	b.do(chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.Call(ctx, command, params)
		return err
	}))
}

// trial is one run of a formCase.
type trial struct {
	*tab
	s      *system
	shared *sharedTab
	way    way
	// id is unique, for the names of streams and users.
	id string
}

var trials atomic.Int64

func newTrial(t *testing.T, s *system, shared *sharedTab, w way) *trial {
	t.Helper()
	b, server := *shared.tab, *s
	b.t, server.t = t, t
	x := &trial{tab: &b, s: &server, shared: shared, way: w, id: fmt.Sprintf("t%03d", trials.Add(1))}
	call(x.tab, network.SetBlockedURLs, network.SetBlockedURLsParams{
		URLPatterns: []*network.BlockPattern{{URLPattern: "*://*:*/console/assets/forms.js", Block: w == unguarded}},
	})
	return x
}

// submission describes how to submit the form on the current page, and what follows.
type submission struct {
	// values are pairs of an input's selector and its value. Any value ticks a checkbox.
	values []string
	button string
	// want is a text of the next page. That page must not show an error.
	want string
	// orRepeated are texts of which the page may have one instead, if the server has got the form twice.
	orRepeated []string
	// errorAfterBack is a text of the page after Back, if the form makes that page obsolete.
	errorAfterBack string
}

// submit submits a form in the way of the trial.
func (x *trial) submit(form submission) {
	x.t.Helper()
	x.fill(form.values...)
	if x.way == doubleClick || x.way == unguarded {
		x.navigate(func() { x.click(form.button, 2) })
		x.expectResult(form, x.way == unguarded)
		return
	}

	x.press(form.button)
	x.expectResult(form, false)
	switch x.way {
	case afterReload:
		x.reload()
		x.expectResult(form, true)
	case afterBack:
		x.back()
		if !x.has(form.button) { // The page shows the new state, and no longer has the form.
			if form.errorAfterBack != "" {
				x.expectText(form.errorAfterBack)
			} else {
				x.expectNoError()
			}

			return
		}

		x.fill(form.values...)
		x.press(form.button)
		if x.has("#repeat") { // The console asks before it repeats the action.
			x.press("#earlier")
		}

		x.expectResult(form, true)
	}
}

func (x *trial) expectResult(form submission, mayBeRepeated bool) {
	x.t.Helper()
	text := x.text()
	if mayBeRepeated && slices.ContainsFunc(form.orRepeated, func(s string) bool { return strings.Contains(text, s) }) {
		return
	}

	x.expectText(form.want)
	x.expectNoError()
}

func (x *trial) expectNoError() {
	x.t.Helper()
	if x.has("main .note.bad[role], form.note.bad, [aria-invalid], .narrow > .faint > code") {
		x.t.Errorf("the page shows an error:\n%s", x.text())
	}
}

func (x *trial) expectText(want string) {
	x.t.Helper()
	if text := x.text(); !strings.Contains(text, want) {
		x.t.Fatalf("want %q in %s:\n%s", want, value[string](x.tab, "location.href"), text)
	}
}

// expectCount expects how often the API's response to a GET has a text.
func (x *trial) expectCount(path, text string, want int) {
	x.t.Helper()
	if body := x.get(path); strings.Count(body, text) != want {
		x.t.Errorf("want %s %d times in %s:\n%s", text, want, path, body)
	}
}

func (x *trial) get(path string) string {
	x.t.Helper()
	return x.s.request(http.MethodGet, path, "", x.s.token, http.StatusOK)
}

func (x *trial) text() string { return value[string](x.tab, "document.body.innerText") }

func (x *trial) has(selector string) bool {
	return value[bool](x.tab, fmt.Sprintf("document.querySelector(%q) !== null", selector))
}

// fill sets inputs, given as in submission.values. It skips those that the script has filled in and hidden.
func (x *trial) fill(values ...string) {
	x.t.Helper()
	for pair := range slices.Chunk(values, 2) {
		value[bool](x.tab, fmt.Sprintf(`{
			const input = document.querySelector(%q);
			input.closest("details")?.setAttribute("open", "");
			if (input.type === "checkbox") input.checked = true; else input.value = %q;
			true
		}`, pair[0], pair[1]))
	}
}

// click clicks the middle of an element with the mouse, once or twice.
func (x *trial) click(selector string, times int) {
	x.t.Helper()
	point := value[[]float64](x.tab, fmt.Sprintf(`{
		const element = document.querySelector(%q);
		element.closest("details")?.setAttribute("open", "");
		element.scrollIntoView({ block: "center" });
		const box = element.getBoundingClientRect();
		[box.x + box.width / 2, box.y + box.height / 2]
	}`, selector))
	loaded := x.shared.documents.Load()
	pace := time.NewTicker(clickInterval)
	defer pace.Stop()
	x.do(chromedp.MouseClickXY(point[0], point[1]))
	if times == 2 {
		<-pace.C
		// Without the script, nothing keeps the second click from hitting another button of the next page.
		if x.way != unguarded || x.shared.documents.Load() == loaded {
			x.do(chromedp.MouseClickXY(point[0], point[1], chromedp.ClickCount(2)))
		}
	}
}

// press clicks a button or a link, and waits for the next page.
func (x *trial) press(selector string) {
	x.t.Helper()
	x.navigate(func() { x.click(selector, 1) })
}

func (x *trial) reload() {
	x.t.Helper()
	x.navigate(func() { call(x.tab, page.Reload, page.ReloadParams{}) })
}

// back goes to the previous page. If that was the response to a form, it confirms that the form is sent again.
func (x *trial) back() {
	x.t.Helper()
	x.navigate(func() { value[bool](x.tab, "history.back(); true") })
	if value[bool](x.tab, `location.protocol === "chrome-error:"`) {
		x.reload()
	}
}

// navigate calls a function that leaves the page, and waits for the next page.
func (x *trial) navigate(leave func()) {
	x.t.Helper()
	value[bool](x.tab, `window.isLeft = true;
		addEventListener("pageshow", (e) => { if (e.persisted) isLeft = false; }); true`)
	leave()
	x.awaitScript(`!window.isLeft && document.readyState === "complete"`)
}

// awaitScript is like until, but also works while the page is being replaced, which fails an evaluation.
func (x *trial) awaitScript(expression string) {
	x.t.Helper()
	x.await(expression, func() bool {
		isTrue, _ := chromedp.Run(x.ctx, chromedp.Evaluate[bool](expression))
		return isTrue
	})
}

// await polls a condition that nothing signals.
func (x *trial) await(what string, isDone func() bool) {
	x.t.Helper()
	ticks, deadline := time.NewTicker(50*time.Millisecond), time.After(45*time.Second)
	defer ticks.Stop()
	for !isDone() {
		select {
		case <-ticks.C:
		case <-deadline:
			x.t.Fatalf("waited in vain for %s:\n%s", what, x.text())
		}
	}
}

func (x *trial) open(path string) {
	x.t.Helper()
	x.do(chromedp.Navigate("about:blank"), chromedp.Navigate(x.url+path))
}

// forgetSession deletes the browser's cookies.
func (x *trial) forgetSession() {
	x.t.Helper()
	x.shared.user = ""
	call(x.tab, network.ClearBrowserCookies, cdp.Empty{})
}

// logIn submits the login form of the current page.
func (x *trial) logIn(email string) {
	x.t.Helper()
	x.fill("#email", email, "#password", password)
	x.press("main form button")
}

// openAs opens a page in a new session of a user.
func (x *trial) openAs(email, path string) {
	x.t.Helper()
	x.forgetSession()
	x.open(path)
	x.logIn(email)
}

const admin = "admin@example.com"

// openAsAdmin opens a page as the sample administrator, whose session it reuses.
func (x *trial) openAsAdmin(path string) {
	x.t.Helper()
	if x.shared.user == admin {
		x.open(path)
		return
	}

	x.openAs(admin, path)
	x.shared.user = admin
}
