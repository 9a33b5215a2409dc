package pages_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	placePath = "/v1/orders/o-1/place"
	accepted  = `{"commandId":"k","outcome":"accepted","version":2,"events":[{"type":"order.v1.OrderPaid","sequence":2}]`
)

// commandForm returns the form of a command to order/o-1, with further pairs of names and values.
func commandForm(command string, pairs ...string) url.Values {
	form := url.Values{"aggregate": {"order"}, "command": {command}, "id": {"o-1"}, "key": {"k"}}
	for i := 0; i < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}

	return form
}

// valueOf returns the value of the first input with a name.
func valueOf(t *testing.T, p page, name string) string {
	t.Helper()
	match := regexp.MustCompile(`name="` + regexp.QuoteMeta(name) + `"[^>]* value="([^"]*)"`).FindStringSubmatch(p.body)
	require.NotNil(t, match, "want the input %s in this page:\n%s", name, p.body)
	return html.UnescapeString(match[1])
}

// lastPost returns the last POST request to the API.
func lastPost(t *testing.T, b *fixture) request {
	t.Helper()
	posts := slices.DeleteFunc(b.api.paths(), func(r request) bool { return r.method != http.MethodPost })
	require.NotEmpty(t, posts)
	return posts[len(posts)-1]
}

// expectError expects that a page has a message exactly once, beside an input.
func expectError(t *testing.T, p page, input, message string) {
	t.Helper()
	assert.Contains(t, p.body, `id="`+input+`-error">`+message)
	assert.Equal(t, 1, strings.Count(p.body, message), "how often the page has %q", message)
}

func TestAFormKeepsItsKeyAfterBack(t *testing.T) {
	b := newFixture(t)
	b.login()
	const link = "/console/send?aggregate=order&command=place"
	address := b.get(link).to()

	first, again := b.get(address), b.get(address)
	other := b.open(link)

	assert.Equal(t, valueOf(t, first, "key"), valueOf(t, again, "key"))
	assert.Equal(t, valueOf(t, first, "id"), valueOf(t, again, "id"))
	assert.NotEqual(t, valueOf(t, first, "key"), valueOf(t, other, "key"))
}

func TestTheResultOfACommandHasNoForm(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses[placePath] = accepted + "}"

	p := b.post("/console/send", commandForm("place"))

	expectPage(t, p, http.StatusOK, "Accepted", "Send another")
	expectAbsent(t, p, `action="/console/send"`)
}

func TestAnAcceptedFormWithOtherValuesNeedsAConfirmation(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses[placePath] = `422 {"code":"command_id_reused","commandId":"k"}`

	p := b.post("/console/send", commandForm("place", "customer", "grace"))

	expectPage(t, p, http.StatusUnprocessableEntity, "already been accepted with other values")
	assert.Equal(t, "grace", valueOf(t, p, "customer"))
	assert.NotEqual(t, "k", valueOf(t, p, "key"))
}

func TestExamplesAreOnlyPlaceholders(t *testing.T) {
	b := newFixture(t)
	b.login()

	p := b.open("/console/send?aggregate=order&command=place")

	for _, name := range []string{"customer", "lines[0].sku", "lines[0].name", "lines[0].quantity"} {
		assert.Empty(t, valueOf(t, p, name), name)
	}

	assert.Regexp(t, `name="lines\[0\].sku" value="" placeholder="e.g. \w`, p.body)
}

func TestALineCanBeRemoved(t *testing.T) {
	b := newFixture(t)
	b.login()

	p := b.post("/console/send",
		commandForm("place", "less", "lines[1]", "lines[0].sku", "a", "lines[1].sku", "b", "lines[2].sku", "c"))

	assert.Equal(t, "a", valueOf(t, p, "lines[0].sku"))
	assert.Equal(t, "c", valueOf(t, p, "lines[1].sku"))
	expectAbsent(t, p, "lines[2]")
	expectPosts(t, b, "")
}

func TestTheErrorsOfACommandAreBesideTheirInputs(t *testing.T) {
	for name, c := range map[string]struct{ response, input, message string }{
		"a rule": {
			`422 {"commandId":"k","detail":"lines[1].sku: is too long","errors":[{"field":"lines[1].sku","message":"is too long"}]}`,
			"lines[1].sku", "is too long",
		},
		"a line that names another": {
			`422 {"commandId":"k","errors":[{"field":"lines[1]","message":"repeats lines[0].sku"}]}`,
			"lines[1]", "repeats lines 1 sku",
		},
		"a field without an input": {
			`422 {"commandId":"k","errors":[{"field":"lines[1].price.unknown_part","message":"is odd"}]}`,
			"lines[1].price", "is odd",
		},
		"a type": {
			`400 {"detail":"in lines[1].quantity: (line 1:139): invalid value for int32 field quantity: 1.5"}`,
			"lines[1].quantity", "must be a whole number",
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newFixture(t)
			b.login()
			b.api.responses[placePath] = c.response

			// The API does not get the empty line, so its lines[1] is "c".
			p := b.post("/console/send",
				commandForm("place", "lines[0].sku", "a", "lines[1].sku", "", "lines[2].sku", "c"))

			expectError(t, p, c.input, c.message)
			assert.Equal(t, "c", valueOf(t, p, "lines[1].sku"))
			assert.NotRegexp(t, `lines\[|line 1:`, regexp.MustCompile(`<[^>]*>`).ReplaceAllString(p.body, ""))
		})
	}
}

func TestAnOutageKeepsTheForm(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses[placePath] = `503 {"code":"unavailable","title":"Unavailable","detail":"Try again."}`

	p := b.post("/console/send", commandForm("place", "customer", "grace"))

	expectPage(t, p, http.StatusInternalServerError, "Try again.")
	assert.Equal(t, "grace", valueOf(t, p, "customer"))
	assert.Equal(t, "k", valueOf(t, p, "key"))
}

func TestAFieldCanBeATimeOrHaveANameThatTheFormUses(t *testing.T) {
	b := newFixture(t)
	b.api.responses["/openapi.json"] = `"/v1/orders/{id}/remind": {"post": {"requestBody": {"content": {"application/json":
		{"schema": {"type": "object", "properties": {"key": {"type": "string"}, "at": {"type": "string", "format": "date-time"}}}}}}}}`
	b.api.responses["/v1/orders/o-1/remind"] = accepted + "}"
	b.login()
	b.moveTo("America/Los_Angeles")
	expectPage(t, b.open("/console/send?aggregate=order&command=remind"), http.StatusOK,
		`name=".key"`, "datetime-local")

	b.post("/console/send", commandForm("remind", ".key", "front door", "at", "2026-01-31T09:00:07"))

	assert.JSONEq(t, `{"key":"front door","at":"2026-01-31T17:00:07Z"}`, lastPost(t, b).body)
}

func TestOnlyTheStateAfterACommandIsCalledItsResult(t *testing.T) {
	const result = "This is the result."
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/orders/o-1/state"] = `403 {"code":"permission_denied"}`
	b.api.responses["/v1/orders/o-1/pay"] = accepted + "}"
	address := b.post("/console/send", commandForm("pay", "back", "yes")).to()

	for state, want := range map[string]string{
		`404 {"code":"not_found"}`:         "Either the read model is behind",
		`{"version":1,"status":"placed"}`:  "does not show its result yet",
		`{"version":2,"status":"paid"}`:    result,
		`{"version":3,"status":"shipped"}`: "has changed again",
	} {
		b.api.responses["/v1/orders/o-1"] = state
		p := b.get(address)
		expectPage(t, p, http.StatusOK, "The command was accepted.", want, "data-live")
		assert.Equal(t, want == result, strings.Contains(p.body, result), state)
	}

	b.api.responses["/v1/orders/o-1/pay"] = accepted + `,"behind":["sql"],"state":{"status":"paid"}}`
	expectPage(t, b.post("/console/send", commandForm("pay", "back", "yes")), http.StatusOK,
		"<td>paid</td>", "may not show that yet")
}

func TestAHistoryThatIsBehindSaysSo(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("ring twice")

	p := b.get("/console/streams/order/o-1?version=3&done=sent")

	expectPage(t, p, http.StatusOK, "does not show its result yet")
	expectAbsent(t, p, "There is no version")
}
