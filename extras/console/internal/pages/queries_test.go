package pages_test

import (
	"cmp"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// textOf returns the words of a page between two pieces of HTML, separated by single spaces.
func textOf(t *testing.T, p page, from, to string) string {
	t.Helper()
	require.Equal(t, http.StatusOK, p.status, p.body)
	_, html, found := strings.Cut(p.body, from)
	require.True(t, found, "want %s in this page:\n%s", from, p.body)
	html, _, _ = strings.Cut(html, to)
	html = regexp.MustCompile(`(?s)<figure.*?</figure>|<[^>]*>`).ReplaceAllString(html, " ")
	return strings.Join(strings.Fields(html), " ")
}

func TestAQueryCanReturnAnyValue(t *testing.T) {
	const mapSchema = `{"type":"object","additionalProperties":{}}`
	for name, c := range map[string]struct {
		schema, response, want string
		charts                 int
	}{
		"structs": {response: `[{"k":"a","n":2},{"k":"b","n":0}]`, want: "k n a 2 b 0", charts: 1},
		"texts":   {response: `["a",""]`, want: "value a –"},
		"mixed":   {response: `[null,{"a":1},[2]]`, want: "value a – – – 1 2 –"},
		"number":  {response: `1234`, want: "value 1,234"},
		"false":   {response: `false`, want: "value false"},
		"money":   {response: `{"amount":"1.50","currency":"USD"}`, want: "value 1.50 USD"},
		"null":    {response: "null\n", want: "Nothing found."},
		"no item": {response: `[]`, want: "Nothing found."},
		"no key":  {schema: mapSchema, response: `{}`, want: "Nothing found."},
		"map": {
			schema: mapSchema, response: `{"199701":5,"199702":0}`,
			want: "(key) value 199701 5 199702 0", charts: 1,
		},
		"map of structs": {schema: mapSchema, response: `{"a":{"key":"x"}}`, want: "(key) key a x"},
		"struct":         {response: `{"z":0,"a":null}`, want: "z a 0 –"},
		"nested":         {response: `[{"k":{"n":[1,2],"on":true}}]`, want: "k n 1 2 on yes"},
		"months": {
			response: `[{"month":"2027-01-01T00:00:00Z","last":"2027-01-31T10:00:00Z"}]`,
			want:     "month last 2027-01-01 2027-01-31 10:00",
		},
		"struct with lists": {
			response: `{"best":[{"k":"a"}],"total":7,"worst":[]}`,
			want:     "total 7 best k a worst Nothing found.",
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newFixture(t)
			b.api.responses["/openapi.json"] = `"/v1/any": {"get": {"operationId": "own_any", "responses":
				{"200": {"content": {"application/json": {"schema": ` + cmp.Or(c.schema, "{}") + `}}}}}}`
			b.api.responses["/v1/any"] = c.response
			b.login()
			p := b.get("/console/queries/any")
			assert.Equal(t, c.want, textOf(t, p, "</h1>", "</main>"))
			assert.Equal(t, c.charts, strings.Count(p.body, "<figure"))
			expectAbsent(t, p, `<button class="main">`)
		})
	}
}

func TestTheErrorOfAQueryIsBesideItsParameter(t *testing.T) {
	b := newFixture(t)
	b.login()
	failWith := func(message string) page {
		b.api.responses["/v1/sales/daily"] = `400 {"status":400,"code":"malformed_request",
			"detail":"run the query /v1/sales/daily: malformed: ` + message + `"}`
		p := b.get("/console/queries/sales/daily?from=1/8/2027")
		expectAbsent(t, p, "run the query", "malformed:")
		return p
	}

	expectError(t, failWith("from: is not a date"), "from", "is not a date")
	expectPage(t, failWith("period: is too long"), http.StatusBadRequest, "period: is too long")
}
