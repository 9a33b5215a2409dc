package pages_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

const hostile = `<script>alert(1)</script>"'><img src=x onerror=alert(2)>`

// stream adds a stream of two events to the fake API.
func (b *fixture) stream(note string) {
	text, _ := json.Marshal(note)
	state := func(version, status, notes string) string {
		return `{"version":` + version + `,"recordedAt":"2026-05-01T10:00:00Z","state":{"id":"o-1","version":` +
			version + `,"status":"` + status + `","notes":[` + notes + `]}}`
	}
	b.api.responses["/v1/orders/o-1/state"] = state("2", "paid", `{"text":`+string(text)+`,"author":"user:u-1"}`)
	const cancel = `{"commandId":"c-8","command":"order.v1.CancelOrder","outcome":"rejected","offset":79,
		"code":"too_late","detail":"no","version":1,"recordedTime":"2026-05-01T09:32:00Z"}`
	b.api.responses["/v1/orders/o-1/commands"] = `{"items":[]}`
	b.api.responses["/v1/orders/o-1/commands?limit=1&outcome=refused"] = `{"items":[` + cancel + `]}`
	b.api.responses["/v1/orders/o-1/commands?limit=200&outcome=rejected"] = `{"cursor":"77","items":[` + cancel + `,
		{"commandId":"c-7","outcome":"rejected","offset":78,"code":"order_not_paid","detail":` + string(text) +
		`,"version":1,"recordedTime":"2026-05-01T09:31:00Z"},
		{"commandId":"c-9","outcome":"rejected","offset":77,"code":"order_not_paid","detail":` + string(text) +
		`,"version":1,"recordedTime":"2026-05-01T09:30:00Z"}]}`
	b.api.responses["/v1/orders/o-1/preview"] = `{"items":[{"command":"ship","accepted":true},{"command":"pay","code":"order_already_paid","detail":` + string(text) + `}]}`
	b.api.responses["/v1/orders/o-1/state?version=1"] = state("1", "placed", "")
	b.api.responses["/v1/orders/o-1/events"] = `{"items":[
		{"type":"order.v1.OrderPlaced","sequence":1,"time":"2026-05-01T09:00:00Z","recordedTime":"2026-05-01T09:00:00Z","causationId":"c-1","data":{"customer":"ada"}},
		{"type":"order.v2.OrderAnnotated","sequence":2,"time":"2026-05-01T10:00:00Z","recordedTime":"2026-05-01T10:00:00Z","causationId":"c/2","principal":` + string(text) + `,"correlationId":` + string(text) + `,"data":{"text":` + string(text) + `}}]}`
}

func TestStateAtATimeNamesItsOmittedVersions(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("ring twice")
	const page = "/console/streams/order/o-1?at=2026-05-01&as=effective"
	expectAbsent(t, b.get(page), "leaves out")

	b.api.responses["/v1/orders/o-1/state?effectiveAt=2026-05-01T23%3A59%3A59.999999Z"] = `{"version":4,"state":{},
		"omitted":{"count":2,"versions":[2,3]}}`
	expectPage(t, b.get(page), http.StatusOK, "leaves out 2 earlier versions (2, 3)")
}

// Text in events is shown, but never runs as HTML or script.
func TestHostileContentIsText(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream(hostile)
	quoted, _ := json.Marshal(hostile)
	b.api.responses["/v1/orders"] = `{"total":1,"items":[{"id":` + string(quoted) + `,"status":` + string(quoted) +
		`,"total":{"amount":` + string(quoted) + `,"currency":"USD"}}],"facets":{"customer":[{"value":` +
		string(quoted) + `,"count":1}]}}`
	b.api.responses["/v1/users"] = `{"items":[{"id":"u-2","name":` + string(quoted) + `,"status":"active"}]}`
	b.api.responses["/v1/orders/bad/state"] = `403 {"status":403,"code":"x","title":` + string(quoted) + `,"detail":` +
		string(quoted) + `}`
	b.api.responses["/v1/events"] = `{"cursor":` + string(quoted) + `,"items":[{"aggregate":` + string(quoted) +
		`,"stream":` + string(quoted) + `,"type":` + string(quoted) + `,"sequence":1,"causationId":` + string(quoted) +
		`}]}`
	q := url.QueryEscape(hostile)
	for _, path := range []string{
		"/console/related?id=" + q, "/console/streams/order/o-1",
		"/console/lists/order?q=" + q + "&status=" + q, "/console/", "/console/users", "/console/find?q=" + q,
		"/console/streams/order/o-1?at=" + q, "/console/streams/order/o-1?version=" + q,
		"/console/send?aggregate=order&command=place&key=k&id=" + q,
		"/console/login?next=" + q, "/console/streams/experiment/bad",
		"/console/streams/" + url.PathEscape(hostile) + "/x",
	} {
		p := b.get(path)
		if strings.Contains(p.body, "<script>alert") || strings.Contains(p.body, "<img src=x") {
			t.Errorf("%s: the text is in the page unescaped", path)
		}

		policy := p.header.Get("Content-Security-Policy")
		if strings.Contains(policy, "unsafe") || !strings.Contains(policy, "default-src 'none'") ||
			p.header.Get("Cache-Control") != "no-store" {
			t.Errorf("%s: %v", path, p.header)
		}

		// The content security policy would block these.
		if inline := regexp.MustCompile(`<[^>]* (style|on[a-z]+)=|<script>|<style`).
			FindString(regexp.MustCompile(`"[^"]*"`).ReplaceAllString(p.body, `""`)); inline != "" {
			t.Errorf("%s: the page has %q", path, inline)
		}
	}

	if p := b.get("/console/streams/order/o-1"); !strings.Contains(p.body, "&lt;script&gt;alert(1)") {
		t.Errorf("the note is not shown:\n%s", p.body)
	}
}

func TestAStreamShowsWhatAnEventChanged(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("ring twice")
	p := b.get("/console/streams/order/o-1")
	for _, want := range []string{
		"OrderPlaced", `<tr class="d1 first`, "ring twice", "2026-05-01 10:00:00",
		`/console/outcomes/order/o-1?command=c%2f2`,
		"rejected: order_not_paid · 2 times, last at", "CancelOrder: too_late", "?refused=77",
	} {
		if !strings.Contains(p.body, want) {
			t.Errorf("there is no %s in\n%s", want, p.body)
		}
	}

	var queries []string
	for _, r := range b.api.paths() {
		queries = append(queries, r.path)
	}

	if all := strings.Join(queries, " "); !strings.Contains(all, "/state?version=1") ||
		!strings.Contains(all, "/events?after=0&limit=100") {
		t.Errorf("the API received %s", all)
	}

	b.get("/console/streams/order/o-1?refused=77")
	if requests := b.api.paths(); !slices.ContainsFunc(requests, func(r request) bool {
		return r.path == "/v1/orders/o-1/commands?cursor=77&limit=200&outcome=rejected"
	}) {
		t.Errorf("earlier rejections: the API received %v", requests)
	}
}

// The page begins with what the stream is, since when and because of whom, and what was rejected last and why.
func TestAStreamBeginsWithASentence(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("ring twice")
	b.api.responses["/v1/orders/o-1/events?after=1&limit=1"] = `{"items":[{"type":"order.v1.OrderPaid","sequence":2,"time":"2026-05-01T10:00:00Z","principal":"user:ada"}]}`
	_, sentence, _ := strings.Cut(b.get("/console/streams/order/o-1").body, `<p class="summary">`)
	sentence, _, _ = strings.Cut(sentence, "</p>")
	sentence = regexp.MustCompile("<[^>]*>").ReplaceAllString(sentence, "")
	want := "Its status has been paid since 2026-05-01 10:00:00, when the event OrderPaid happened. " +
		"The command was sent by user:ada. The last rejected command was CancelOrder, at 2026-05-01 09:32:00: “no”"
	if sentence != want {
		t.Errorf("%s\nwant %s", sentence, want)
	}
}

// Commands are sent from their forms only, and those that the stream would reject now are not offered.
func TestOnlyWhatIsPossibleIsOffered(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("it is paid already")
	p := b.get("/console/streams/order/o-1")
	if !strings.Contains(p.body, `command=ship&amp;id=o-1&amp;back=yes">ship`) ||
		strings.Contains(p.body, "command=pay") ||
		!strings.Contains(p.body, "it is paid already <code>order_already_paid") {
		t.Errorf("%s", p.body)
	}

	if strings.Contains(p.body, `method="post" action="/console/send"`) {
		t.Error("a click sends a command")
	}

	b.api.paths()
	form := b.open("/console/send?aggregate=order&command=pay&id=o-1&back=yes")
	if requests := b.api.paths(); form.status != 200 || !strings.Contains(form.body, `name="back" value="yes"`) ||
		len(requests) != 0 {
		t.Errorf("%d, the API received %v", form.status, requests)
	}
}

// Times and versions that cannot be read do not lose the page. Others show the state then.
func TestAnotherTime(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("ring twice")
	for query, want := range map[string]string{
		"at=soon":                            "is not a time such as",
		"version=9":                          "The versions are 1 to 2.",
		"with=x":                             "There is no version",
		"at=":                                "State after this event",
		"at=2026-05-01":                      `What was recorded by <time datetime="2026-05-01T23:59:59.999999Z">`,
		"at=2026-05-01%2B02:00&as=effective": `What had happened by <time datetime="2026-05-01T21:59:59.999999Z">`,
	} {
		b.api.paths()
		if p := b.get("/console/streams/order/o-1?" + query); p.status != 200 || !strings.Contains(p.body, want) ||
			!strings.Contains(p.body, "OrderPlaced") {
			t.Errorf("%s: %d, without %s\n%s", query, p.status, want, p.body)
		}
	}

	b.api.paths()
	b.get("/console/streams/order/o-1?at=2026-05-01T12:00%2B02:00&as=effective")
	if requests := b.api.paths(); !slices.ContainsFunc(requests, func(r request) bool {
		return r.path == "/v1/orders/o-1/state?effectiveAt=2026-05-01T10%3A00%3A59.999999Z"
	}) {
		t.Errorf("the API received %v", requests)
	}
}

// Any two versions can be seen side by side.
func TestTwoVersions(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("ring twice")
	p := b.get("/console/streams/order/o-1?with=1&version=2")
	for _, want := range []string{
		`<th scope="col">Version 1</th><th scope="col">Version 2</th>`,
		`<tr class="d0 changed"><th scope="row">status</th><td>placed</td><td>paid</td></tr>`,
	} {
		if !strings.Contains(p.body, want) {
			t.Errorf("there is no %s in\n%s", want, p.body)
		}
	}
}

// A page that is still current is confirmed with six requests. A new event or rejection makes it another one.
func TestNewEventsAppear(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("ring twice")
	tag := b.get("/console/streams/order/o-1").header.Get("ETag")
	again := func() int {
		t.Helper()
		b.api.paths()
		r := httptest.NewRequest("GET", "/console/streams/order/o-1", nil)
		r.Header.Set("If-None-Match", tag)
		return b.do(r).status
	}
	b.api.responses["/v1/orders/o-1/events?after=2&limit=1"] = `{"items":[]}`
	if status := again(); status != 304 || len(b.api.paths()) != 6 {
		t.Errorf("nothing is new: %d", status)
	}

	const lastRejection = "/v1/orders/o-1/commands?limit=1&outcome=refused"
	unchanged := b.api.responses[lastRejection]
	b.api.responses[lastRejection] = `{"items":[{"commandId":"c-8","offset":80}]}`
	if status := again(); status != 200 {
		t.Errorf("after another rejection: %d", status)
	}

	b.api.responses[lastRejection] = unchanged
	b.api.responses["/v1/orders/o-1/events?after=2&limit=1"] = `{"items":[{"sequence":3}]}`
	if status := again(); status != 200 {
		t.Errorf("after another event: %d", status)
	}
}

// A command's page has its content, sender and time.
func TestACommandsPage(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/orders/o-1/commands/c-1"] = `{"commandId":"c-1","outcome":"rejected","title":"Rejected","detail":"It is not paid.","code":"order_not_paid","version":1,"state":{"status":"placed"},
		"sent":{"type":"order.v1.ShipOrder","time":"2026-05-01T10:00:00Z","principal":"user:u-1","data":{"carrier":"by bike"}}}`
	p := b.get("/console/outcomes/order/o-1?command=c-1")
	for _, want := range []string{
		"<h1>ShipOrder", "by bike", "<dd>you</dd>", "2026-05-01 10:00:00",
		"It is not paid.", "placed",
	} {
		if p.status != 200 || !strings.Contains(p.body, want) {
			t.Errorf("%d: there is no %s in\n%s", p.status, want, p.body)
		}
	}
}

func TestPagesOfErasedData(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/orders/o-1/commands/c-1"] = `{"commandId":"c-1","outcome":"accepted","version":1,
		"sent":{"type":"order.v1.PlaceOrder","time":"2026-05-01T10:00:00Z","data":null,"withheld":"The reason."}}`
	b.api.responses["/v1/orders/o-1/state"] = `{"version":2,"state":{"id":"o-1","version":2}}`
	b.api.responses["/v1/orders/o-1/state?version=1"] = `{"version":1,"state":{"id":"o-1","version":1}}`
	b.api.responses["/v1/orders/o-1/events"] = `{"items":[{"sequence":1},{"sequence":2}]}`
	for path, want := range map[string]string{
		"/console/outcomes/order/o-1?command=c-1": "The reason.",
		"/console/streams/order/o-1":              "All fields of the state are empty.",
	} {
		if p := b.get(path); p.status != 200 || !strings.Contains(p.body, want) {
			t.Errorf("got %d for %s, want 200 and %q in\n%s", p.status, path, want, p.body)
		}
	}
}

// One box finds streams, collections, commands, conversations and words.
func TestFind(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/orders/o-1"], b.api.responses["/v1/events?correlation=r-1&limit=1"] = `{"id":"o-1"}`, `{"items":[{}]}`
	b.api.responses["/v1/events"] = `{"items":[]}`
	b.api.responses["/v1/orders?limit=5&q=blue+train"] = `{"items":[{"id":"o-7","status":"paid"}],"total":1}`
	for text, want := range map[string]string{
		"orders/o-1": "/console/streams/order/o-1",
		"order/new":  "/console/streams/order/new",
		"o-1":        "/console/streams/order/o-1",
		"Customers":  "/console/lists/customer",
		"r-1":        "/console/related?id=r-1",
		"":           "/console/",
	} {
		if p := b.get("/console/find?" + url.Values{"q": {text}}.Encode()); p.to() != want {
			t.Errorf("%q leads to %q, want %s\n%s", text, p.to(), want, p.body)
		}
	}

	if p := b.get("/console/find?q=blue+train"); p.status != 200 ||
		!strings.Contains(p.body, `href="/console/streams/order/o-7"`) {
		t.Errorf("words: %d\n%s", p.status, p.body)
	}

	if p := b.get("/console/find?q=nothing"); p.status != 200 || !strings.Contains(p.body, "Nothing has this name") {
		t.Errorf("nothing: %d\n%s", p.status, p.body)
	}
}

// Related events form a tree of commands, their events, and the commands that reactors sent because of these, whatever
// the clocks say.
func TestWhatBelongsTogether(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("ring twice")
	if p := b.get("/console/streams/order/o-1"); !strings.Contains(p.body, `href="/console/related?id=ring%20twice"`) {
		t.Errorf("an event has no link to related ones:\n%s", p.body)
	}

	b.api.responses["/v1/events"] = `{"cursor":"more","items":[
		{"aggregate":"customer","stream":"ada","type":"customer.v1.PurchaseRecorded","sequence":7,"causationId":"r-1","causedBy":"order/o-1/2","principal":"service:react"},
		{"aggregate":"order","stream":"o-1","type":"order.v1.OrderPlaced","sequence":1,"causationId":"c-1"},
		{"aggregate":"order","stream":"o-1","type":"order.v1.OrderPaid","sequence":2,"causationId":"c-1"}]}`
	b.api.paths()
	p := b.get("/console/related?id=a%26b")
	if requests := b.api.paths(); len(requests) != 2 || requests[0].path != "/v1/pipeline" ||
		requests[1].path != "/v1/events?correlation=a%26b&limit=200" {
		t.Errorf("the API received %+v", requests)
	}

	tags := regexp.MustCompile(`<(/?)(ol|ul|li|strong)[^>]*>([A-Z]\w+)?`)
	_, body, _ := strings.Cut(p.body, "<main")
	var outline strings.Builder
	for _, m := range tags.FindAllStringSubmatch(body, -1) {
		switch {
		case m[3] != "":
			outline.WriteString(m[3])
		case m[2] == "ol" && m[1] == "":
			outline.WriteString("[")
		case m[2] == "ol":
			outline.WriteString("]")
		}
	}

	if got := outline.String(); got != "[OrderPlacedOrderPaid[PurchaseRecorded]]" {
		t.Errorf("the tree is %s in\n%s", got, p.body)
	}
	if !strings.Contains(p.body, "/console/related?cursor=more&amp;id=a%26b") {
		t.Errorf("there is no link to the next page:\n%s", p.body)
	}
}

// If the API rejects something, the page says so and shows nothing else.
func TestARoleWithoutPermission(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("secret")
	rejected := `403 {"status":403,"code":"permission_denied","title":"Permission denied","detail":"You may not see this."}`
	b.api.responses["/v1/customers"], b.api.responses["/v1/orders/o-1/state"] = rejected, rejected
	if p := b.get("/console/lists/customer"); p.status != 403 || !strings.Contains(p.body, "You may not see this.") {
		t.Errorf("%d %s", p.status, p.body)
	}
}

// Users who may read a stream but not its history see its current state, also after a command. The console requests the
// history only once, because each rejection is a line in the audit log.
func TestAStreamWithoutItsHistory(t *testing.T) {
	const rejected = `403 {"status":403,"code":"permission_denied","title":"Permission denied","detail":"You may not see this."}`
	for _, roles := range []string{`"clerk"`, `"customer"`, `"warehouse"`, `"auditor"`} {
		b := newFixture(t)
		b.api.responses["/v1/me"] = `{"id":"u-1","roles":[` + roles + `]}`
		b.login()
		for path, response := range map[string]string{
			"orders/o-1":    `{"id":"o-1","version":2,"status":"paid"}`,
			"customers/ada": `{"id":"ada","units":77}`,
		} {
			b.api.responses["/v1/"+path], b.api.responses["/v1/"+path+"/state"] = response, rejected
		}

		b.api.responses["/v1/orders/o-1/pay"] = `{"commandId":"c-1","outcome":"accepted","version":2,"events":[{"type":"order.v1.OrderPaid","sequence":2}]}`
		if p := b.get("/console/streams/customer/ada"); p.status != 200 || !strings.Contains(p.body, "77") {
			t.Errorf("%s: a customer: %d\n%s", roles, p.status, p.body)
		}

		b.api.paths()
		sent := b.post("/console/send", url.Values{
			"aggregate": {"order"},
			"command":   {"pay"},
			"id":        {"o-1"},
			"back":      {"yes"},
		})
		if p := b.get(sent.to()); p.status != 200 || !strings.Contains(p.body, "paid") ||
			!strings.Contains(p.body, "The command was accepted. This is the result.") {
			t.Errorf("%s: after a command: %d\n%s", roles, p.status, p.body)
		}

		b.now = b.now.Add(time.Hour) // with new tokens
		b.get("/console/streams/order/o-1")
		requests := 0
		for _, r := range b.api.paths() {
			if strings.HasSuffix(r.path, "/state") {
				requests++
			}
		}

		if requests != 1 {
			t.Errorf("%s: requested the history %d times, want once", roles, requests)
		}
	}
}

// Whether users may see the history is up to the API, whose policies need not be the built-in ones.
func TestPoliciesDecideWhoSeesTheHistory(t *testing.T) {
	for _, role := range []string{"clerk", "customer", "warehouse"} {
		b := newFixture(t)
		b.api.responses["/v1/me"] = `{"id":"u-1","roles":["` + role + `"]}`
		b.login()
		b.api.responses["/openapi.json"] = `"/v1/tickets": {"get": {"operationId": "list_ticket"}}, "/v1/tickets/{id}": {"get": {"operationId": "get_ticket"}}, "/v1/tickets/{id}/events": {"get": {"operationId": "listEventsOf_ticket"}}`
		for plural, stream := range map[string]string{
			"orders":    "order/x-1",
			"customers": "customer/x-1",
			"tickets":   "ticket/x-1",
		} {
			path := "/v1/" + plural + "/x-1"
			b.api.responses[path], b.api.responses[path+"/events"] = `{"id":"x-1"}`, `{"items":[]}`
			b.api.responses[path+"/state"] = `{"version":1,"recordedAt":"2026-05-01T10:00:00Z","state":{"id":"x-1"}}`
			if p := b.get("/console/streams/" + stream); p.status != 200 ||
				!strings.Contains(p.body, `id="events-title"`) {
				t.Errorf("%s, %s: %d: its history is not shown:\n%s", role, stream, p.status, p.body)
			}
		}
	}
}

const someParts = `[{"partition":0,"owner":"a","lag":0},{"partition":1,"owner":"b","lag":0}]`

// The first screen draws each aggregate type from its commands to all that reads its events, and begins with what needs
// attention.
func TestPipeline(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/pipeline"] = `{"aggregates":[
		{"aggregate":"user","builtIn":true,"partitions":` + someParts + `},
		{"aggregate":"order","commands":1234,"events":5.04,"minute":[0,1,2],"p50":0.0031,"p99":1.24,"waiting":0,"refused":7,"partitions":` + someParts + `,
			"followers":[{"partition":0,"process":"c","warm":true},{"partition":1,"process":"c","lag":4000}],
			"refusals":[{"stream":"o-1","commandId":"c-1","command":"order.v1.ShipOrder","code":"order_not_paid","detail":"It is not paid."}]}],
		"consumers":[{"name":"orders","kind":"projection","running":true,"rebuildable":true,"reads":[{"aggregate":"order","lag":12000,"partitions":` + someParts + `}],"lag":12000,"rate":4000},
		{"name":"purchases","kind":"reactor","running":true,"reads":[{"aggregate":"order","lag":0,"partitions":[]}],"deadLetters":1},
		{"name":"billing","kind":"outbound","running":true,"topic":"public.orders",
			"problem":"the topic public.orders does not exist","reads":[{"aggregate":"order","lag":1,"partitions":[]}]},
		{"name":"audit","kind":"outbound","topic":"public.audit","problem":"it lacks a committed offset","reads":[]},
		{"name":"mails","kind":"subscriber","reads":[]}]}`
	for path, all := range map[string][]string{
		"/console/": {
			"orders has a consumer lag of 12,000 records, for another 3.0 s",
			"purchases has 1 dead letter<", "mails is not running in any process", "1,234/s", "5.0/s",
			"half within 4 ms, 99 % within 1.2 s", "7 refused",
			`href="/console/pipeline/purchases"`, `href="/console/queries/sales/daily"`,
			`href="/console/lists/order"`, `data-live="2"`, "12,000 behind",
			"billing cannot continue: the topic public.orders does not exist",
			"audit cannot start: it lacks a committed offset",
		},
		"/console/pipeline/audit": {"It cannot start: it lacks a committed offset."},
		"/console/pipeline/orders": {
			"processes 4,000/s, so it will catch up in 3.0 s",
			`action="/console/pipeline/orders/rebuild"`,
		},
		"/console/pipeline/purchases": {
			"runbook/failed-work.md",
			`/console/jobs?consumer=purchases&amp;state=dead">Dead letters: 1<`,
		},
		"/console/pipeline/billing": {
			"<code>public.orders</code>",
			"It cannot continue: the topic public.orders does not exist",
		},
		"/console/pipeline/mails": {"It is not running"},
		"/console/pipeline/order/commands": {
			"It is not paid.",
			`href="/console/outcomes/order/o-1?command=c-1"`,
			"<td>b</td>",
			"<td>warm</td>",
			"catching up, 4,000 records left to read",
		},
	} {
		p := b.get(path)
		for _, want := range all {
			if p.status != 200 || !strings.Contains(p.body, want) {
				t.Errorf("%s, %d: there is no %s in\n%s", path, p.status, want, p.body)
			}
		}
	}

	if p := b.get("/console/"); strings.Index(p.body, `id="lane-order"`) > strings.Index(p.body, `id="lane-user"`) {
		t.Error("the program's own types are not the first")
	}

	b.api.responses["/v1/pipeline/orders/rebuild"] = `{"version":2}`
	p := b.post("/console/pipeline/orders/rebuild", nil)
	if p.to() != "/console/pipeline/orders?done=rebuild&version=2" {
		t.Errorf("rebuilding: %+v", p)
	}
}

// Users who may not see the pipeline, and systems without one, get everything else that the API's document has.
func TestOverview(t *testing.T) {
	b := newFixture(t)
	b.api.responses["/v1/me"] = `{"id":"u-1","roles":["clerk"]}`
	b.login()
	p := b.get("/console/")
	for _, want := range []string{
		`href="/console/lists/order"`,
		"/console/send?aggregate=order&amp;command=place",
		`href="/console/queries/sales/daily"`,
	} {
		if p.status != 200 || !strings.Contains(p.body, want) {
			t.Errorf("%d: there is no %s in\n%s", p.status, want, p.body)
		}
	}

	for _, r := range b.api.paths() {
		if r.path == "/v1/pipeline" {
			t.Error("the console requests the pipeline, which is rejected and noted for the audit")
		}
	}
}

// A program's own query has a page, with charts if its rows have a date: one for each number, and for each currency.
func TestQuery(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/sales/daily?from=2026-05-01"] = `{"items":[{"date":"2026-05-01","orders":2,"revenue":{"amount":"1234.50","currency":"USD"}},
		{"date":"2026-05-01","orders":1,"revenue":{"amount":"77.00","currency":"EUR"}},{"date":"2026-05-02","orders":1,"revenue":{"amount":"1.00","currency":"USD"}}]}`
	p := b.get("/console/queries/sales/daily?from=2026-05-01&to=&colour=red")
	for _, want := range []string{
		`name="from" value="2026-05-01"`,
		`<th scope="col">date</th><th scope="col" class="num">orders</th><th scope="col" class="num">revenue</th>`,
		"1,234.50 USD",
		"revenue, EUR",
		"revenue, USD",
	} {
		if p.status != 200 || !strings.Contains(p.body, want) {
			t.Errorf("%d: there is no %s in\n%s", p.status, want, p.body)
		}
	}

	if n := strings.Count(p.body, "<figure"); n != 3 {
		t.Errorf("there are %d charts", n)
	}

	b.api.responses["/v1/sales/daily"] = `400 {"status":400,"code":"malformed_request","title":"Malformed request","detail":"from: no"}`
	if p := b.get("/console/queries/sales/daily?from=x"); p.status != 400 ||
		!strings.Contains(p.body, `id="from-error">no<`) {
		t.Errorf("%d %s", p.status, p.body)
	}

	if p := b.get("/console/queries/orders"); p.status != 404 {
		t.Errorf("what is no query: %d", p.status)
	}
}

// A mistyped code can be entered again, because the app already has the key, and the API keeps it.
func TestAMistypedCodeIsTypedAgain(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/auth/sessions"] = `{"items":[]}`
	for code, again := range map[string]bool{
		"totp_code_invalid":      true,
		"totp_code_used":         true,
		"totp_enrolment_expired": false,
	} {
		b.api.responses["/v1/auth/mfa/totp/activate"] = `422 {"status":422,"code":"` + code +
			`","title":"No","detail":"It is wrong."}`
		p := b.post("/console/account/activate", url.Values{"code": {"000000"}})
		if p.status != 422 || !strings.Contains(p.body, "It is wrong.") ||
			strings.Contains(p.body, `action="/console/account/activate"`) != again {
			t.Errorf("%s: %d\n%s", code, p.status, p.body)
		}
	}
}

// The menu shows what the built-in policies permit the user's roles to see.
func TestMenu(t *testing.T) {
	for roles, want := range map[string]string{
		`"admin"`:              "Pipeline Orders Customers Consumers Jobs Refusals Experiments Users",
		`"auditor"`:            "Pipeline Orders Customers Consumers Jobs Refusals Experiments",
		`"clerk"`:              "Overview Orders Customers",
		`"customer"`:           "Overview Orders Customers",
		`"customer","auditor"`: "Pipeline Orders Customers Consumers Jobs Refusals Experiments",
		``:                     "Overview Orders Customers",
	} {
		if got := strings.Join(menuOf(t, roles), " "); got != want {
			t.Errorf("[%s] has %v", roles, got)
		}
	}
}

// menuOf returns the menu of a user with these roles, given as JSON.
func menuOf(t *testing.T, roles string) (parts []string) {
	t.Helper()
	b := newFixture(t)
	b.api.responses["/v1/me"] = `{"id":"u-1","roles":[` + roles + `]}`
	b.login()
	_, menu, _ := strings.Cut(b.open("/console/send?aggregate=order&command=place").body, "<nav")
	menu, _, _ = strings.Cut(menu, "</nav>")
	for _, m := range regexp.MustCompile(`>([A-Z]\w+)</a>`).FindAllStringSubmatch(menu, -1) {
		parts = append(parts, m[1])
	}

	return parts
}

// The form is built from the API's document, and sends what that describes.
func TestSendACommand(t *testing.T) {
	b := newFixture(t)
	b.login()
	p := b.open("/console/send?aggregate=order&command=place&id=o-1")
	key := regexp.MustCompile(`name="key" value="([^"]+)"`).FindStringSubmatch(p.body)
	if key == nil || !strings.Contains(p.body, `name="lines[0].sku"`) {
		t.Fatalf("the form is\n%s", p.body)
	}

	b.api.responses["/v1/orders/o-1/place"] = `{"commandId":"c-1","outcome":"accepted","version":1,"events":[{"type":"order.v1.OrderPlaced","sequence":1}],"state":{"status":"placed"}}`
	form := url.Values{
		"aggregate":               {"order"},
		"command":                 {"place"},
		"id":                      {"o-1"},
		"key":                     {key[1]},
		"expected":                {"0"},
		"customer":                {"ada"},
		"notes":                   {""},
		"lines[0].sku":            {"cd-1"},
		"lines[0].quantity":       {"2"},
		"lines[0].total.amount":   {"11.77"},
		"lines[0].total.currency": {"USD"},
		"lines[0].price.amount":   {""},
	}
	b.api.paths()
	p = b.post("/console/send", form)
	sent := b.api.paths()[0]
	if sent.body !=
		`{"customer":"ada","lines":[{"quantity":2,"sku":"cd-1","total":{"amount":"11.77","currency":"USD"}}]}` ||
		sent.header.Get("Idempotency-Key") != key[1] || sent.header.Get("If-None-Match") != "*" || p.status != 200 ||
		!strings.Contains(p.body, "Accepted") || strings.Contains(p.body, key[1]) {
		t.Errorf("%+v\n%s", sent, p.body)
	}

	b.api.responses["/v1/orders/o-1/place"] = `409 {"status":409,"code":"order_exists","title":"Rejected","detail":"It is there.","commandId":"c-2","outcome":"rejected","version":3,"state":{"status":"shipped"}}`
	if p := b.post("/console/send", form); p.status != 409 || !strings.Contains(p.body, "It is there.") ||
		!strings.Contains(p.body, "shipped") {
		t.Errorf("a rejection: %d\n%s", p.status, p.body)
	}

	form.Set("lines[0].quantity", "many")
	b.api.paths()
	if p := b.post("/console/send", form); p.status != 422 || len(b.api.paths()) != 0 ||
		!strings.Contains(p.body, "must be a number") {
		t.Errorf("not a number: %d\n%s", p.status, p.body)
	}
}

func TestOnlyAFormThatMayHaveBeenAcceptedWarnsOfEarlierAttempts(t *testing.T) {
	b := newFixture(t)
	b.login()
	form := url.Values{"aggregate": {"order"}, "command": {"pay"}, "id": {"o-1"}, "key": {"k"}}
	const path = "/v1/orders/o-1/pay"
	const refused = `400 {"status":400,"detail":"No.` + api.EarlierAttemptsWarning + `"}`

	b.api.responses[path] = refused
	first := b.post("/console/send", form).body
	assert.NotContains(t, first, "earlier attempt")
	assert.NotContains(t, first, `name="retry"`)

	b.api.responses[path] = `504 {"status":504,"code":"outcome_unknown","commandId":"k"}`
	assert.Contains(t, b.post("/console/send", form).body, `name="retry" value="yes"`)

	b.api.responses[path] = refused
	form.Set("retry", "yes")
	assert.Contains(t, b.post("/console/send", form).body, "earlier attempt")
}

// Enter presses the first button of a form, which must be the one that sends it.
func TestEnterSends(t *testing.T) {
	b := newFixture(t)
	b.login()
	_, form, _ := strings.Cut(b.open("/console/send?aggregate=order&command=place").body,
		`<form method="post" action="/console/send"`)
	if first := regexp.MustCompile(`<button[^>]*>`).FindString(form); first == "" || strings.Contains(first, "more") {
		t.Errorf("the first button is %s", first)
	}
}

// An experiment shows its verdict, and the difference of each metric with its interval.
func TestExperimentPage(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/experiments/ship/results"] = `{"experiment":"ship","status":"running","verdict":"better","summary":"v2 is better than v1.","reasons":[],"control":3074,"candidate":2926,"crossed":1,
		"plan":{"control":"v1","candidate":"v2","hypothesis":"<it pays>"},"metrics":[
		{"metric":{"name":"revenue","kind":"mean","cap":200},"control":{"mean":10.33,"capped":4},"candidate":{"mean":11.95},"difference":{"value":1.62,"low":0.9,"high":2.3},"relative":{"value":0.157,"low":0.09,"high":0.22},
			"text":{"control":"10.33","candidate":"11.95","difference":"+1.62 (+0.9 to +2.3)","relative":"+15.70 % (+9.00 to +22.00)"}},
		{"metric":{"name":"buyers","kind":"conversion"},"control":{"mean":0.5436},"candidate":{"mean":0.539},"text":{"control":"54.36 %","candidate":"53.90 %","difference":"too early"}}]}`
	p := b.get("/console/experiments/ship")
	for _, want := range []string{
		"&lt;it pays&gt;", "v2 is better than v1.", "3074", "1 crossed", "+1.62 (+0.9 to +2.3)",
		"+15.70 % (+9.00 to +22.00)", "4 and 0 units capped", "<svg", "54.36 %", "too early",
	} {
		if p.status != 200 || !strings.Contains(strings.ReplaceAll(p.body, "&#43;", "+"), want) {
			t.Errorf("%d: there is no %s in\n%s", p.status, want, p.body)
		}
	}
}

// The button of a list adds one item, however deep the list is, and nothing that was typed is lost.
func TestOneMore(t *testing.T) {
	b := newFixture(t)
	b.login()
	form := url.Values{
		"aggregate": {"experiment"}, "command": {"define"}, "id": {"x-1"}, "more": {"plan.guardrails"},
		"plan.hypothesis": {"It helps."}, "plan.guardrails[0].name": {""}, "plan.guardrails[1].name": {"second"},
	}
	b.api.paths()
	p := b.post("/console/send", form)
	for _, want := range []string{
		`name="plan.guardrails[1].name" value="second"`,
		`name="plan.guardrails[2].name" value=""`,
		"It helps.",
	} {
		if p.status != 200 || !strings.Contains(p.body, want) {
			t.Errorf("%d: there is no %s in\n%s", p.status, want, p.body)
		}
	}

	if strings.Contains(p.body, "plan.guardrails[3]") {
		t.Error("more than one item was added")
	}

	for _, r := range b.api.paths() {
		if r.method == "POST" {
			t.Errorf("it has sent %+v", r)
		}
	}
}

// Numbers are sent as valid JSON. Anything else is shown again as it was typed, with all other fields.
func TestNumbersAsPeopleTypeThem(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/orders/o-1/place"] = `{"commandId":"c-1","outcome":"accepted","version":1}`
	form := url.Values{"aggregate": {"order"}, "command": {"place"}, "id": {"o-1"}, "customer": {"ada"}}
	for text, want := range map[string]string{
		".05":              "0.05",
		"+7":               "7",
		"007":              "7",
		"5.":               "5",
		"9007199254740993": "9007199254740993",
		"NaN":              "",
		"Inf":              "",
		"1e999":            "",
		"many":             "",
	} {
		form.Set("lines[0].quantity", text)
		b.api.paths()
		p := b.post("/console/send", form)
		sent := ""
		for _, r := range b.api.paths() {
			sent += r.body
		}

		if want == "" {
			if p.status != 422 || sent != "" ||
				!strings.Contains(p.body, `name="lines[0].quantity" value="`+text+`"`) ||
				!strings.Contains(p.body, `name="customer" value="ada"`) {
				t.Errorf("%s: %d, sent %q\n%s", text, p.status, sent, p.body)
			}
		} else if p.status != 200 || sent != `{"customer":"ada","lines":[{"quantity":`+want+`}]}` {
			t.Errorf("%s: %d, sent %s", text, p.status, sent)
		}
	}
}

func TestAllOtherSessionsEndAtOnce(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/auth/sessions"] = `{"items":[{"id":"s-1","current":true},{"id":"s-2"}]}`
	if p := b.get("/console/account"); !strings.Contains(p.body, `action="/console/account/others"`) {
		t.Errorf("%+v", p)
	}

	b.api.paths()
	b.post("/console/account/others", url.Values{})
	if requests := b.api.paths(); len(requests) == 0 || requests[0].method != "DELETE" ||
		requests[0].path != "/v1/auth/sessions" {
		t.Errorf("the API received %v", requests)
	}
}

// Users can change their own account. Deleting it also deletes their session.
func TestTheOwnAccount(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/auth/sessions"] = `{"items":[]}`
	b.api.responses["/v1/me/name"], b.api.responses["/v1/me/email"] = "{}", "{}"
	b.api.responses["/v1/me/language"] = "{}"
	page := b.get("/console/account").body
	for _, c := range []struct{ action, api, body, done string }{
		{"name", "/v1/me/name", `{"name":"Ada King"}`, "Your name has been changed."},
		{"language", "/v1/me/language", `{"language":"de"}`, "The language of your emails has been changed."},
		{"address", "/v1/me/email", `{"email":"ada@example.net"}`, "An email with a link is on its way"},
	} {
		if !strings.Contains(page, `action="/console/account/`+c.action+`"`) {
			t.Errorf("there is no form for %s", c.action)
		}

		b.api.paths()
		form := url.Values{"name": {"Ada King"}, "email": {" ada@example.net"}, "language": {"de"}}
		p := b.post("/console/account/"+c.action, form)
		if requests := b.api.paths(); len(requests) != 1 || requests[0].path != c.api || requests[0].body != c.body {
			t.Errorf("%s: the API received %v", c.action, requests)
		}

		if p := b.get(p.to()); !strings.Contains(p.body, c.done) {
			t.Errorf("%s: afterwards %s", c.action, p.body)
		}
	}

	b.api.paths()
	if p := b.post("/console/account/delete", url.Values{}); p.status != 400 ||
		slices.ContainsFunc(b.api.paths(), func(r request) bool { return r.method != http.MethodGet }) {
		t.Errorf("without confirmation: %d", p.status)
	}

	b.api.responses["/v1/me"] = `{"user":"u-1"}`
	p := b.post("/console/account/delete", url.Values{"sure": {"yes"}})
	if requests := b.api.paths(); len(requests) != 1 || requests[0].method != "DELETE" ||
		requests[0].path != "/v1/me" ||
		b.cookies[sessionCookie] != nil {
		t.Errorf("the API received %v, and the browser has %v", requests, b.cookies)
	}

	if p := b.get(p.to()); !strings.Contains(p.body, "Your account has been deleted.") {
		t.Errorf("afterwards: %s", p.body)
	}
}

// A user who needs help knows their address, not their ID.
func TestUsersAreFoundByAddress(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/users?email=ada%40example.org"] = `{"items":[{"id":"u-2","name":"Ada","status":"active"}]}`
	b.api.responses["/v1/users?email=eve%40example.org"] = `{"items":[]}`
	if p := b.get("/console/users?q=ada%40example.org"); !strings.Contains(p.body, `href="/console/users/u-2"`) ||
		strings.Contains(p.body, "No user") {
		t.Errorf("%+v", p)
	}

	if p := b.get("/console/users?q=eve%40example.org"); !strings.Contains(p.body,
		"No user matches.") {
		t.Errorf("%+v", p)
	}
}

// The page offers the roles that the API lists, and those that the user already has.
func TestRolesOfAUser(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/users"] = `{"items":[],"roles":["admin","warehouse"]}`
	b.api.responses["/v1/users/u-2"] = `{"id":"u-2","status":"active","roles":["warehouse","former"]}`
	p := b.get("/console/users/u-2")
	for _, want := range []string{`value="admin">`, `value="warehouse" checked>`, `value="former" checked>`} {
		if !strings.Contains(p.body, want) {
			t.Errorf("there is no %s in %s", want, p.body)
		}
	}
}

// Forgetting a user requires typing the ID, so that it does not happen by accident.
func TestForgettingTakesTheID(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/users/u-2"], b.api.responses["/v1/users/u-2/forget"] = `{"id":"u-2","status":"active"}`, "{}"
	b.api.responses["/v1/users"] = `{"items":[],"roles":["admin"]}`
	if p := b.post("/console/users/u-2/forget", url.Values{"confirm": {"u-3"}}); p.status != 422 {
		t.Errorf("%+v", p)
	}

	for _, r := range b.api.paths() {
		if r.method == "POST" {
			t.Errorf("it has sent %+v", r)
		}
	}

	if p := b.post("/console/users/u-2/forget", url.Values{"confirm": {"u-2"}}); p.status != 303 {
		t.Errorf("%+v", p)
	}
}

// Every template is rendered by some page.
func TestEveryTemplateIsUsed(t *testing.T) {
	files, err := os.ReadDir("templates")
	if err != nil {
		t.Fatal(err)
	}

	var source strings.Builder
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}

	isTest := func(name string) bool { return strings.HasSuffix(name, "_test.go") }
	for _, name := range slices.DeleteFunc(names, isTest) {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}

		source.Write(b)
	}

	for _, f := range files {
		if name := strings.TrimSuffix(f.Name(), ".html"); !strings.Contains(source.String(), `"`+name+`"`) &&
			!strings.HasSuffix(name, "parts") {
			t.Errorf("no page uses %s", f.Name())
		}
	}
}

func TestAStreamOffersOnlyTheDaysOnWhichItExisted(t *testing.T) {
	const path = "/console/streams/order/o-1"
	created := time.Date(2026, time.May, 1, 9, 0, 0, 0, time.UTC) // as in fixture.stream
	start := func(t *testing.T, age time.Duration) *fixture {
		t.Helper()
		b := newFixture(t)
		b.now = created.Add(age)
		b.login()
		b.stream("ring twice")
		return b
	}

	for age, want := range map[time.Duration]int{
		5 * time.Minute:  0,
		25 * time.Hour:   1,
		73 * time.Hour:   3,
		1000 * time.Hour: 7,
	} {
		t.Run(age.String(), func(t *testing.T) {
			p := start(t, age).get(path)
			expectPage(t, p, http.StatusOK)
			if got := strings.Count(p.body, "o-1?at="); got != want {
				t.Errorf("the page offers %d days, want %d", got, want)
			}
		})
	}

	t.Run("the first event is on another page", func(t *testing.T) {
		b := start(t, 25*time.Hour)
		b.api.responses["/v1/orders/o-1/events?after=0&limit=1"] = b.api.responses["/v1/orders/o-1/events"]
		b.api.responses["/v1/orders/o-1/events"] = `{"items":[{"sequence":2,"recordedTime":"2026-05-02T09:59:00Z"}]}`
		expectPage(t, b.get(path), http.StatusOK, "Yesterday")
	})
}

func TestTheOverviewBeginsWithTheLogsOfTheApplication(t *testing.T) {
	b := newFixture(t)
	b.login()
	// A boundary has no list under its own name.
	b.api.responses["/v1/pipeline"] = `{"aggregates":[{"aggregate":"user","builtIn":true},{"aggregate":"sales"}]}`

	_, afterSales, _ := strings.Cut(b.get("/console/").body, `id="lane-sales"`)

	if !strings.Contains(afterSales, `id="lane-user"`) {
		t.Errorf("want the lane of users after the lane of sales, which is followed by:\n%s", afterSales)
	}
}
