package pages_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const (
	denied = `403 {"status":403,"code":"permission_denied","title":"Permission denied","detail":"You may not do this."}`

	webhooks = `{"name":"webhooks","kind":"subscriber","state":"running","running":true,"waiting":1200,"deadLetters":1,
		"failingKeys":[{"key":"<pay>","aggregate":"order","stream":"o-9","reason":"no route","probes":3}],
		"hiddenKeys":2,"blocked":7}`
	currentConsumers = webhooks + `,
		{"name":"billing","kind":"outbound","state":"paused","lag":4000,
			"pause":{"since":"2026-05-01T10:00:00Z","by":"user:u-2","reason":"wrong prices"}},
		{"name":"expiry","kind":"deadline","state":"failing","running":true,"problem":"the list is behind"},
		{"name":"orders","kind":"projection","state":"running","running":true}`
	removedConsumer = `{"name":"mails","kind":"reactor","state":"removed","deadLetters":1}`
)

func newConsumersFixture(t *testing.T) *fixture {
	t.Helper()
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/pipeline"] = `{"aggregates":[{"aggregate":"order"}],"consumers":[` + currentConsumers + `]}`
	b.api.responses["/v1/pipeline/consumers"] = `{"items":[` + currentConsumers + `,` + removedConsumer + `]}`
	return b
}

func expectPage(t *testing.T, p page, status int, texts ...string) {
	t.Helper()
	if p.status != status {
		t.Fatalf("got the status %d, want %d:\n%s", p.status, status, p.body)
	}

	for _, text := range texts {
		if !strings.Contains(p.body, text) {
			t.Errorf("want %s in this page:\n%s", text, p.body)
		}
	}
}

func expectAbsent(t *testing.T, p page, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.Contains(p.body, text) {
			t.Errorf("want no %s in this page:\n%s", text, p.body)
		}
	}
}

// expectPosts checks the POST requests that the API has received since the last call of fake.paths.
func expectPosts(t *testing.T, b *fixture, want string) {
	t.Helper()
	var paths []string
	for _, r := range b.api.paths() {
		if r.method == http.MethodPost {
			paths = append(paths, r.path)
		}
	}

	if got := strings.Join(paths, " "); got != want {
		t.Errorf("the API got the POST requests %q, want %q", got, want)
	}
}

func TestAFailingKeyIsShown(t *testing.T) {
	b := newConsumersFixture(t)
	expectPage(t, b.get("/console/"), http.StatusOK, "its key &lt;pay&gt; is failing")
	expectPage(t, b.get("/console/consumers"), http.StatusOK, "&lt;pay&gt;")
	expectPage(t, b.get("/console/pipeline/webhooks"), http.StatusOK,
		"&lt;pay&gt;", "/console/streams/order/o-9", "no route", "failed-work.md", "those of tenants: 2")
}

func TestConsumersOfAllKinds(t *testing.T) {
	for path, c := range map[string]struct{ shown, absent []string }{
		"/console/": {shown: []string{"billing is paused: wrong prices", "expiry is running, but has a problem"}},
		"/console/consumers": {
			shown: []string{"1,200", "4,000", "wrong prices", "the list is behind", "deadline", "status removed"},
		},
		"/console/pipeline/webhooks": {
			shown:  []string{"Dead letters: 1", "Blocked: 7", "Waiting: 1,200", "/plan-redo", "/pause", "/seek"},
			absent: []string{"/resume", "/forget"},
		},
		"/console/pipeline/billing": {shown: []string{"u-2: wrong prices", "/resume"}, absent: []string{"/pause"}},
		"/console/pipeline/expiry":  {shown: []string{"/pause"}, absent: []string{"/seek"}},
		"/console/pipeline/orders":  {shown: []string{"/pause"}, absent: []string{"/seek"}},
		"/console/pipeline/mails":   {shown: []string{"=dead", "/forget"}, absent: []string{"redo", "/pause", "/seek"}},
	} {
		t.Run(path, func(t *testing.T) {
			p := newConsumersFixture(t).get(path)
			expectPage(t, p, http.StatusOK, c.shown...)
			expectAbsent(t, p, c.absent...)
		})
	}
}

func TestControlAConsumer(t *testing.T) {
	form := url.Values{"reason": {"wrong prices"}, "confirm": {"mails"}}
	for action, c := range map[string]struct{ query, next string }{
		"pause":  {"?reason=wrong+prices", "/console/pipeline/mails?done=pause"},
		"resume": {"", "/console/pipeline/mails?done=resume"},
		"forget": {"?yes=true", "/console/consumers?done=forget-consumer"},
	} {
		t.Run(action, func(t *testing.T) {
			b := newConsumersFixture(t)
			b.api.responses["/v1/pipeline/mails/"+action] = `{"consumer":"mails"}`
			if got := b.post("/console/pipeline/mails/"+action, form).to(); got != c.next {
				t.Errorf("got a redirect to %q, want %q", got, c.next)
			}

			expectPosts(t, b, "/v1/pipeline/mails/"+action+c.query)

			b.api.responses["/v1/pipeline/mails/"+action] = denied
			expectPage(t, b.post("/console/pipeline/mails/"+action, form), http.StatusForbidden, "You may not do this.")
		})
	}

	t.Run("forget needs the name", func(t *testing.T) {
		b := newConsumersFixture(t)
		expectPage(t, b.post("/console/pipeline/mails/forget", nil), http.StatusBadRequest, "type its name")
		expectPosts(t, b, "")
	})
}

func TestSeek(t *testing.T) {
	const plan = `"confirmation":"f00-7-9","repeats":1500,"notes":["They are published again."],
		"moves":[{"topic":"events","from":0,"to":7},{"topic":"events","partition":1,"to":9}]}`
	toStart := url.Values{"to": {"start"}, "all": {"true"}}

	t.Run("the form changes nothing", func(t *testing.T) {
		b := newConsumersFixture(t)
		expectPage(t, b.get("/console/pipeline/billing/seek?to=end&yes=true"), http.StatusOK, "Show the plan")
		expectPosts(t, b, "")
	})

	t.Run("rejected commands need a confirmation", func(t *testing.T) {
		b := newConsumersFixture(t)
		b.api.responses["/v1/pipeline/billing/seek"] = `{"rejected":{"count":12,"confirmation":"abc"},` + plan
		form := url.Values{"to": {"start"}, "repeatRejected": {"abc"}, "confirm": {"f00-7-9"}}
		expectPage(t, b.post("/console/pipeline/billing/seek", toStart), http.StatusOK,
			`name="repeatRejected" value="abc" required`, "Decide 12")
		b.api.paths()
		b.post("/console/pipeline/billing/seek", form)
		expectPosts(t, b, "/v1/pipeline/billing/seek?confirm=f00-7-9&repeatRejected=abc&to=start&yes=true")
	})

	t.Run("the plan comes first", func(t *testing.T) {
		b := newConsumersFixture(t)
		b.api.responses["/v1/pipeline/billing/seek"] = `{` + plan
		expectPage(t, b.post("/console/pipeline/billing/seek", toStart), http.StatusOK,
			"1,500", "They are published again.", "unknown", `type="hidden" name="all"`, `name="confirm" value="f00-7-9"`)
		expectPosts(t, b, "/v1/pipeline/billing/seek?all=true&to=start")
	})

	t.Run("the confirmation executes it", func(t *testing.T) {
		b := newConsumersFixture(t)
		b.api.responses["/v1/pipeline/billing/seek"] = `{"executed":true,` + plan
		p := b.post("/console/pipeline/billing/seek", url.Values{"to": {"start"}, "confirm": {"f00-7-9"}})
		for range 2 {
			expectPage(t, b.get(p.to()), http.StatusOK, "has been moved", "/resume", "1,500", "<code>start</code>")
		}

		expectPosts(t, b, "/v1/pipeline/billing/seek?confirm=f00-7-9&to=start&yes=true")
		expectPage(t, b.get(strings.Replace(p.to(), "billing", "webhooks", 1)), http.StatusOK, "no longer available")

		b.api.responses["/v1/pipeline"] = `{"consumers":[{"name":"billing","kind":"outbound","state":"running"}]}`
		expectAbsent(t, b.get(p.to()), "stays paused", "/resume")
	})

	t.Run("a plan that has changed needs a new confirmation", func(t *testing.T) {
		b := newConsumersFixture(t)
		b.api.responses["/v1/pipeline/billing/seek"] = `400 {"detail":"The plan has changed."}`
		b.api.responses["/v1/pipeline/billing/seek?to=end"] = `{` + plan
		p := b.post("/console/pipeline/billing/seek", url.Values{"to": {"end"}, "confirm": {"old-1-2"}})
		expectPage(t, p, http.StatusBadRequest, "The plan has changed.", `name="confirm" value="f00-7-9"`)
		expectAbsent(t, p, "has been moved")
	})

	t.Run("a time is in the zone of the page", func(t *testing.T) {
		b := newConsumersFixture(t)
		b.cookies["cqrsflow-zone"] = &http.Cookie{Name: "cqrsflow-zone", Value: "America/Los_Angeles"}
		b.post("/console/pipeline/billing/seek", url.Values{"to": {"2026-01-31"}})
		expectPosts(t, b, "/v1/pipeline/billing/seek?to=2026-01-31T08%3A00%3A00Z")

		p := b.post("/console/pipeline/billing/seek", url.Values{"to": {"noon"}})
		expectPage(t, p, http.StatusBadRequest, `id="to-error"`, `value="noon"`)
	})

	t.Run("there is no confirmation without a pause", func(t *testing.T) {
		b := newConsumersFixture(t)
		b.api.responses["/v1/pipeline/webhooks/seek"] = `{` + plan
		p := b.post("/console/pipeline/webhooks/seek", toStart)
		expectPage(t, p, http.StatusOK, "1,500", "A seek needs a pause.")
		expectAbsent(t, p, `name="confirm"`)
	})

	t.Run("a rejection keeps the form", func(t *testing.T) {
		b := newConsumersFixture(t)
		b.api.responses["/v1/pipeline/billing/seek"] = denied
		p := b.post("/console/pipeline/billing/seek", toStart)
		expectPage(t, p, http.StatusForbidden, "You may not do this.", `value="start"`)
	})
}

func TestTheWorkOfAStream(t *testing.T) {
	const (
		path    = "/console/streams/order/o-1"
		query   = "/v1/pipeline/consumers?aggregate=order&stream=o-1"
		jobs    = jobsPath + "?limit=50&stream=order%2Fo-1"
		title   = "Unfinished and dropped work"
		unknown = "cannot be read"
	)
	start := func(t *testing.T, role string) *fixture {
		t.Helper()
		b := newFixture(t)
		b.api.responses["/v1/me"] = `{"id":"u-1","roles":["` + role + `"]}`
		b.login()
		b.stream("ring twice")
		return b
	}

	t.Run("a page that is open shows a new failure", func(t *testing.T) {
		b := start(t, "auditor")
		b.api.responses[query] = `{"items":[{"name":"webhooks"}]}`
		b.api.responses["/v1/orders/o-1/events?after=2&limit=1"] = `{"items":[]}`
		before := b.get(path)
		expectAbsent(t, before, title)

		b.api.responses[jobs] = `{"items":[` + waitingJob + `]}`
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.Header.Set("If-None-Match", before.header.Get("ETag"))
		expectPage(t, b.do(r), http.StatusOK, title, "webhooks:b", "&lt;503&gt;", ">17<", "10:05:00")
	})

	t.Run("a page that is open shows a finished job", func(t *testing.T) {
		const caveat = "A missing row proves nothing"
		b := start(t, "auditor")
		b.api.responses[jobsPath+"/finished"] = `{"items":[]}`
		b.api.responses["/v1/orders/o-1/events?after=2&limit=1"] = `{"items":[]}`
		expectAbsent(t, b.get(path), caveat)

		b.api.responses[query] = `{"items":[{"name":"payouts","kind":"subscriber"}]}`
		before := b.get(path)
		expectPage(t, before, http.StatusOK, "No finished job is recorded", caveat)

		b.api.responses[jobsPath+"/finished?limit=10&stream=order%2Fo-1"] = `{"cursor":"n","items":[` + finishedJob + `]}`
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.Header.Set("If-None-Match", before.header.Get("ETag"))
		expectPage(t, b.do(r), http.StatusOK, "payouts:d", "10:07:08", "All finished jobs of this stream", caveat)
	})

	t.Run("finished jobs that cannot be listed do not look absent", func(t *testing.T) {
		b := start(t, "admin")
		b.api.responses[query] = `{"items":[{"name":"payouts","kind":"subscriber"}]}`
		b.api.responses[jobsPath+"/finished"] = `503 {"code":"unavailable"}`
		p := b.get(path)
		expectPage(t, p, http.StatusOK, unknown)
		expectAbsent(t, p, "No finished job")
	})

	t.Run("the states are distinct", func(t *testing.T) {
		b := start(t, "admin")
		b.api.responses[jobs] = `{"total":60,"cursor":"next",
			"items":[{"state":"waiting","paused":true},` + deadJob + `,` + droppedJob + `]}`
		expectPage(t, b.get(path), http.StatusOK, "status waiting", "status paused", "status dead", "status dropped",
			"Dropped by on-call (claimed): &lt;paid&gt; by hand", "3 of 60 jobs")
	})

	t.Run("unread events of paused consumers, in a boundary", func(t *testing.T) {
		b := start(t, "admin")
		b.api.responses["/v1/orders/o-1/events"] = `{"items":[
			{"sequence":1,"position":"shop/0@5"},{"sequence":2,"position":"shop/0@8"}]}`
		b.api.responses["/v1/pipeline/consumers?aggregate=shop&stream="+url.QueryEscape("*/order/o-1")] = `{"items":[
			{"name":"billing","firstUnread":"shop/0@0"},{"name":"mails","firstUnread":"shop/0@8"},
			{"name":"payouts","firstUnread":"shop/0@9"},{"name":"webhooks"}]}`
		p := b.get(path)
		expectPage(t, p, http.StatusOK,
			"billing</a> has yet to read the events 1 to 2.", "mails</a> has yet to read event 2.")
		expectAbsent(t, p, "payouts", "webhooks")
	})

	t.Run("jobs that cannot be listed do not look finished", func(t *testing.T) {
		b := start(t, "admin")
		b.api.responses[jobs] = `503 {"code":"unavailable"}`
		expectPage(t, b.get(path), http.StatusOK, unknown)
	})

	t.Run("another role causes no denied request", func(t *testing.T) {
		b := start(t, "clerk")
		expectPage(t, b.get(path), http.StatusOK)
		for _, r := range b.api.paths() {
			if r.path == query || r.path == jobs {
				t.Errorf("the console requested %s, want no such request", r.path)
			}
		}
	})

	t.Run("a policy denies it", func(t *testing.T) {
		b := start(t, "admin")
		b.api.responses[query] = denied
		p := b.get(path)
		expectPage(t, p, http.StatusOK)
		expectAbsent(t, p, title, unknown)
	})

	t.Run("an outage leaves the rest of the page", func(t *testing.T) {
		b := start(t, "admin")
		b.api.responses[query] = `503 {"code":"unavailable"}`
		expectPage(t, b.get(path), http.StatusOK, unknown, "OrderPlaced")
	})
}

func TestAnUnknownLagIsNotShownAsZero(t *testing.T) {
	const orders = `{"name":"orders","kind":"projection","state":"running","running":true,"lag":-1,"deadLetters":-1,
		"unknown":"no leader","rebuild":{"version":2,"done":-1,"total":-1,"problem":"a view blocks it"},
		"reads":[{"aggregate":"order","lag":-1,
			"partitions":[{"owner":"a","lag":-1},{"partition":1,"owner":"a","lag":37}]}]}`
	for path, shown := range map[string][]string{
		"/console/":                        {"orders cannot be measured: no leader", "Waiting: unknown"},
		"/console/consumers":               {">unknown<", "Not measured: no leader", "may lack consumers"},
		"/console/pipeline/orders":         {">unknown<", ">37<", "Dead letters: unknown", "a view blocks it"},
		"/console/pipeline/order/commands": {"Not measured: no broker"},
	} {
		t.Run(path, func(t *testing.T) {
			b := newConsumersFixture(t)
			b.api.responses["/v1/pipeline"] = `{"aggregates":[{"aggregate":"order","waiting":-1,"unknown":"no broker"}],
				"consumers":[` + orders + `]}`
			b.api.responses["/v1/pipeline/consumers"] = `{"unknown":"no database","items":[` + orders + `]}`
			p := b.get(path)
			expectPage(t, p, http.StatusOK, shown...)
			expectAbsent(t, p, "up to date", ">-1")
		})
	}
}

func TestTheSearchFindsAConsumer(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.setConsumer("mails", `"kind":"subscriber"`)
	assert.Equal(t, "/console/pipeline/mails", b.get("/console/find?q=mails").to())

	b.api.responses["/v1/orders/mails"] = `{}`
	expectPage(t, b.get("/console/find?q=mails"), http.StatusOK,
		`href="/console/pipeline/mails"`, `href="/console/streams/order/mails"`)
}
