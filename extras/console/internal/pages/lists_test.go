package pages_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Every aggregate that the API lists has a page.
func TestLists(t *testing.T) {
	b := newFixture(t)
	b.login()
	if p := b.get("/console/lists/user"); p.status != 404 {
		t.Errorf("there is a list of users: %d", p.status)
	}

	b = newFixture(t)
	b.login()
	b.api.responses["/openapi.json"] = `"/v1/tickets/{id}/events": {"get": {"operationId": "listEventsOf_ticket"}},
		"/v1/tickets": {"get": {"operationId": "list_ticket", "parameters": [{"name": "closed", "in": "query", "schema": {"type": "boolean"}},
			{"name": "customer", "in": "query", "schema": {"type": "string"}}, {"name": "rank", "in": "query", "schema": {"type": "integer"}}, {"name": "dueFrom", "in": "query"},
			{"name": "facets", "in": "query", "schema": {"type": "array", "items": {"type": "string", "enum": ["closed", "customer", "rank"]}}},
			{"name": "limit", "in": "query", "schema": {"type": "integer"}}, {"name": "Prefer", "in": "header"}]}}`
	b.api.responses["/v1/tickets"] = `{"items":[{"id":"t-1","version":2,"updatedAt":"2026-05-01T09:00:00Z","subject":"<b>fire</b>","customer":"ada","closed":true,"dueAt":"2026-05-02T09:00:00Z",
		"price":{"amount":"1234.77","currency":"USD"},"notes":["long"],"address":{"city":"Rome"}}],"total":1000,"more":true,"facets":{"customer":[{"value":"ada","count":900},{"value":"","count":3}]},"cursor":"next"}`
	if p := b.get("/console/lists/ticket?customer=ada&colour=red&limit=9&closed="); p.status != 200 {
		t.Fatalf("%d %s", p.status, p.body)
	} else {
		for _, want := range []string{
			"<h1>Tickets</h1>",
			`href="/console/streams/ticket/t-1"`,
			"&lt;b&gt;fire&lt;/b&gt;",
			`name="customer" value="ada"`,
			`<option>true</option>`,
			"1,234.77 USD",
			`<th scope="col">closed</th><th scope="col">customer</th><th scope="col">dueAt</th><th scope="col" class="num">price</th><th scope="col">subject</th><th scope="col">updatedAt</th>`,
			`<time datetime="2026-05-02T09:00:00Z">2026-05-02 09:00</time>`,
			"More than 1,000 tickets",
			`<a href="/console/lists/ticket" aria-current="true">ada</a> <span class="faint">900</span>`,
			`none <span class="faint">3</span>`,
			`href="/console/lists/ticket?cursor=next&amp;customer=ada"`,
		} {
			if !strings.Contains(p.body, want) {
				t.Errorf("the page lacks %s:\n%s", want, p.body)
			}
		}
	}

	requests := b.api.paths()
	if got := requests[len(requests)-1].path; got != "/v1/tickets?customer=ada&facets=closed%2Ccustomer&limit=50" {
		t.Errorf("the console requests %s", got)
	}

	b.api.responses["/v1/tickets"] = `400 {"status":400,"code":"malformed_request","title":"Malformed request","detail":"closed: no"}`
	if p := b.get("/console/lists/ticket?closed=no"); p.status != 400 || !strings.Contains(p.body, "closed: no") ||
		!strings.Contains(p.body, `name="customer"`) {
		t.Errorf("a filter that cannot be read: %d %s", p.status, p.body)
	}
}

func TestAFilterWithSeveralValues(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/orders"] = `{"items":[]}`
	p := b.get("/console/lists/order?status=paid&status=&status=shipped&minTotal=5")
	requests := b.api.paths()
	if !strings.Contains(requests[len(requests)-1].path, "minTotal=5&status=paid&status=shipped") ||
		strings.Count(p.body, " selected>") != 2 ||
		strings.Count(p.body, `name="status"`) != 3 || strings.Count(p.body, `name="minTotal"`) != 1 {
		t.Errorf("the console requests %s, and shows\n%s", requests[len(requests)-1].path, p.body)
	}
}

// Any valid document of the API can be read: paths with more than operations, schemas that are booleans, several types,
// enums of any values, and parameters without a schema.
func TestAnyValidDocument(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/openapi.json"] = `"/v1/tickets/{id}/events": {"summary": "Events", "parameters": [], "get": {"operationId": "listEventsOf_ticket"}},
		"/v1/tickets/{id}/close": {"post": {"requestBody": {"content": {"application/json": {"schema": {"type": "object",
			"properties": {"anything": true, "reason": {"type": ["null", "string"], "enum": ["done", null, 7]}}}}}}}},
		"/v1/tickets": {"get": {"operationId": "list_ticket", "parameters": [{"name": "phase", "in": "query", "schema": {"type": ["string", "null"], "enum": ["open", null, 7]}},
			{"name": "where", "in": "query", "content": {"application/json": {}}}]}}`
	b.api.responses["/v1/tickets"] = `{"items":[]}`
	for _, want := range []string{`<option>open</option>`, `<option>7</option>`, `name="where"`} {
		if p := b.get("/console/lists/ticket"); p.status != 200 || !strings.Contains(p.body, want) {
			t.Errorf("the page lacks %s: %d %s", want, p.status, p.body)
		}
	}
}

func TestAListShowsZerosAndHasNoButtonWithoutAField(t *testing.T) {
	b := newFixture(t)
	b.api.responses["/openapi.json"] = `"/v1/bikes/{id}/events": {"get": {"operationId": "listEventsOf_bike"}},
		"/v1/bikes": {"get": {"operationId": "list_bike", "parameters": [{"name": "dock", "in": "query"}]}}`
	b.api.schemas = `"bike.StateAt": {"properties": {"state": {"properties":
		{"broken": {"x-zero-value": false}, "rides": {"x-zero-value": 0}}}}}`
	b.api.responses["/v1/bikes"] = `{"items":[{"id":"b-1","dock":"d-1","rides":2},{"id":"b-2"}]}`
	b.login()

	p := b.get("/console/lists/bike")
	assert.Equal(t, "bike dock broken rides updatedAt b-1 d-1 false 2 – b-2 – false 0 –",
		textOf(t, p, "<thead>", "</table>"))
	assert.Equal(t, "Filters and order dock Filter", textOf(t, p, `action="/console/lists/bike">`, "</form>"))
}
