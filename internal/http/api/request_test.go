package api_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// TestBadRequests has every kind of malformed request. Each response is a complete problem, and nothing is published.
func TestBadRequests(t *testing.T) {
	long := strings.Repeat("x", 129)
	for _, tc := range []struct {
		name, method, path, body string
		headers                  []string
		status                   int
		code                     string
		// If set, field must be in errors, and words in the detail.
		field, words string
	}{
		// Paths.
		{name: "no such path", path: "/v2/orders", status: 404, code: "not_found"},
		{name: "root", path: "/", status: 404, code: "not_found"},
		{name: "trailing slash", path: "/v1/orders/", status: 400, code: "malformed_request", field: "id"},
		{
			name:   "unknown aggregate",
			method: "POST",
			path:   "/v1/ordres/o1/place",
			status: 404,
			code:   "unknown_aggregate",
			words:  "orders",
		},
		{
			name:   "unknown aggregate, singular",
			method: "POST",
			path:   "/v1/order/o1/place",
			status: 404,
			code:   "unknown_aggregate",
		},
		{name: "unknown aggregate of a query", path: "/v1/things/1", status: 404, code: "unknown_aggregate"},
		{name: "unknown aggregate's events", path: "/v1/things/1/events", status: 404, code: "unknown_aggregate"},
		{
			name:   "unknown command",
			method: "POST",
			path:   "/v1/orders/o1/destroy",
			status: 404,
			code:   "unknown_command",
			words:  "add-line",
		},
		{
			name:   "command that is not public",
			method: "POST",
			path:   "/v1/customers/c1/record-purchase",
			status: 404,
			code:   "unknown_command",
		},
		{
			name:   "method of a query",
			method: "DELETE",
			path:   "/v1/orders/o1",
			status: 405,
			code:   "method_not_allowed",
			words:  "GET, HEAD",
		},
		{
			name:   "method of a command",
			method: "PUT",
			path:   "/v1/orders/o1/pay",
			status: 405,
			code:   "method_not_allowed",
			words:  "POST",
		},
		{
			name:   "method of the document",
			method: "POST",
			path:   "/openapi.json",
			status: 405,
			code:   "method_not_allowed",
		},
		{
			name:   "odd stream ID",
			method: "POST",
			path:   "/v1/orders/o%201/pay",
			status: 400,
			code:   "malformed_request",
			field:  "id",
		},
		{
			name:   "stream ID with a slash",
			method: "POST",
			path:   "/v1/orders/a%2Fb/pay",
			status: 400,
			code:   "malformed_request",
			field:  "id",
		},
		{
			name:   "stream ID that is no UTF-8",
			path:   "/v1/orders/%ff",
			status: 400,
			code:   "malformed_request",
			field:  "id",
		},
		{
			name:   "oversized stream ID",
			path:   "/v1/orders/" + long,
			status: 400,
			code:   "malformed_request",
			field:  "id",
			words:  "128",
		},
		{
			name:   "oversized stream ID of a command",
			method: "POST",
			path:   "/v1/orders/" + long + "/pay",
			status: 400,
			code:   "malformed_request",
			field:  "id",
		},
		{
			name:   "odd command ID in the path",
			path:   "/v1/orders/o1/commands/%00",
			status: 400,
			code:   "malformed_request",
			field:  "commandId",
		},
		{
			name:   "oversized command ID in the path",
			path:   "/v1/orders/o1/commands/" + long,
			status: 400,
			code:   "malformed_request",
			field:  "commandId",
		},

		// Bodies.
		{
			name:   "JSON that ends early",
			method: "POST",
			path:   "/v1/orders/o1/place",
			body:   `{"customer":`,
			status: 400,
			code:   "malformed_request",
		},
		{
			name:   "no JSON",
			method: "POST",
			path:   "/v1/orders/o1/place",
			body:   `hello`,
			status: 400,
			code:   "malformed_request",
		},
		{
			name:   "an array",
			method: "POST",
			path:   "/v1/orders/o1/place",
			body:   `[]`,
			status: 400,
			code:   "malformed_request",
		},
		{name: "null", method: "POST", path: "/v1/orders/o1/pay", body: `null`, status: 400, code: "malformed_request"},
		{
			name:   "unknown field",
			method: "POST",
			path:   "/v1/orders/o1/cancel",
			body:   `{"reasons":"x"}`,
			status: 400,
			code:   "malformed_request",
			field:  "reasons",
		},
		{
			name:   "decimal places in an integer",
			method: "POST",
			path:   "/v1/orders/o1/place",
			body:   `{"lines":[{"quantity":"3.00"}]}`,
			status: 400,
			code:   "malformed_request",
			words:  "no decimal places",
		},
		{
			name:   "unknown field, nested",
			method: "POST",
			path:   "/v1/orders/o1/place",
			body:   `{"lines":[{"colour":"red"}]}`,
			status: 400,
			code:   "malformed_request",
			field:  "colour",
		},
		{
			name:   "wrong type",
			method: "POST",
			path:   "/v1/orders/o1/place",
			body:   `{"customer":7}`,
			status: 400,
			code:   "malformed_request",
		},
		{
			name:   "number too large",
			method: "POST",
			path:   "/v1/orders/o1/place",
			body:   `{"lines":[{"quantity":99999999999}]}`,
			status: 400,
			code:   "malformed_request",
		},
		{
			name:   "field twice",
			method: "POST",
			path:   "/v1/orders/o1/cancel",
			body:   `{"reason":"a","reason":"b"}`,
			status: 400,
			code:   "malformed_request",
		},
		{
			name:   "garbage after the JSON",
			method: "POST",
			path:   "/v1/orders/o1/pay",
			body:   `{} {}`,
			status: 400,
			code:   "malformed_request",
		},
		{
			name:   "text that is no UTF-8",
			method: "POST",
			path:   "/v1/orders/o1/cancel",
			body:   "{\"reason\":\"\xff\xfe\"}",
			status: 400,
			code:   "malformed_request",
		},
		{
			name:   "half a surrogate pair",
			method: "POST",
			path:   "/v1/orders/o1/cancel",
			body:   `{"reason":"\ud800"}`,
			status: 400,
			code:   "malformed_request",
		},
		{
			name:   "oversized",
			method: "POST",
			path:   "/v1/orders/o1/annotate",
			body:   `{"text":"` + strings.Repeat("a", 1<<20) + `"}`,
			status: 413,
			code:   "request_too_large",
			words:  "1048576",
		},
		{
			name:   "larger than a record",
			method: "POST",
			path:   "/v1/orders/o1/annotate",
			body:   `{"text":"` + strings.Repeat("a", 1_000_000) + `"}`,
			status: 413,
			code:   "request_too_large",
		},
		{
			name:    "a form",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			body:    "{}",
			headers: []string{"Content-Type", "application/x-www-form-urlencoded"},
			status:  415,
			code:    "unsupported_media_type",
			words:   "application/json",
		},
		{
			name:    "protobuf",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			body:    "\x0a\x01a",
			headers: []string{"Content-Type", "application/protobuf"},
			status:  415,
			code:    "unsupported_media_type",
		},
		{
			name:    "odd content type",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			body:    "{}",
			headers: []string{"Content-Type", ";;"},
			status:  415,
			code:    "unsupported_media_type",
		},
		{
			name:    "another charset",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			body:    "{}",
			headers: []string{"Content-Type", "application/json; charset=latin1"},
			status:  415,
			code:    "unsupported_media_type",
		},
		{
			name:    "compressed",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			body:    "{}",
			headers: []string{"Content-Encoding", "gzip"},
			status:  415,
			code:    "unsupported_media_type",
		},

		// Headers.
		{
			name:    "oversized key",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			headers: []string{"Idempotency-Key", long},
			status:  400,
			code:    "malformed_request",
			field:   "Idempotency-Key",
		},
		{
			name:    "key that is not ASCII",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			headers: []string{"Idempotency-Key", "schlüssel"},
			status:  400,
			code:    "malformed_request",
			field:   "Idempotency-Key",
		},
		{
			name:    "If-Match without quotes",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			headers: []string{"If-Match", "7"},
			status:  400,
			code:    "malformed_request",
			field:   "If-Match",
		},
		{
			name:    "If-Match with a weak tag",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			headers: []string{"If-Match", `W/"7"`},
			status:  400,
			code:    "malformed_request",
			field:   "If-Match",
		},
		{
			name:    "If-Match of anything",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			headers: []string{"If-Match", `*`},
			status:  400,
			code:    "malformed_request",
			field:   "If-Match",
		},
		{
			name:    "If-Match negative",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			headers: []string{"If-Match", `"-1"`},
			status:  400,
			code:    "malformed_request",
			field:   "If-Match",
		},
		{
			name:    "If-None-Match of a version",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			headers: []string{"If-None-Match", `"7"`},
			status:  400,
			code:    "malformed_request",
			field:   "If-None-Match",
		},
		{
			name:    "both conditions",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			headers: []string{"If-Match", `"7"`, "If-None-Match", "*"},
			status:  400,
			code:    "malformed_request",
			field:   "If-Match",
		},
		{
			name:    "wait that is no number",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			headers: []string{"Prefer", "wait=soon"},
			status:  400,
			code:    "malformed_request",
			field:   "Prefer",
		},
		{
			name:    "wait for nothing known",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			headers: []string{"Cqrs-Wait-For", "sql, elastic"},
			status:  400,
			code:    "malformed_request",
			field:   "Cqrs-Wait-For",
		},
		{
			name:    "wait for an event that there is not",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			headers: []string{"Cqrs-Await", "order.v1.OrderPayed"},
			status:  400,
			code:    "malformed_request",
			field:   "Cqrs-Await",
			words:   "order.v1.OrderPaid",
		},
		{
			name:    "wait for no event",
			method:  "POST",
			path:    "/v1/orders/o1/pay",
			headers: []string{"Cqrs-Await", ","},
			status:  400,
			code:    "malformed_request",
			field:   "Cqrs-Await",
		},
		{
			name:    "a batch that waits for events",
			method:  "POST",
			path:    "/v1/commands",
			headers: []string{"Cqrs-Await", "order.v1.OrderPaid"},
			status:  400,
			code:    "malformed_request",
			field:   "Cqrs-Await",
		},
		{
			name:    "odd position",
			path:    "/v1/orders/o1",
			headers: []string{"Cqrs-After", "order/x@1"},
			status:  400,
			code:    "malformed_request",
			field:   "Cqrs-After",
		},
		{
			name:    "position of an unknown aggregate",
			path:    "/v1/orders/o1",
			headers: []string{"Cqrs-After", "ordre/0@1"},
			status:  400,
			code:    "malformed_request",
			field:   "Cqrs-After",
			words:   "ordre",
		},
		{
			name:    "position of a partition that is not there",
			path:    "/v1/orders/o1",
			headers: []string{"Cqrs-After", "order/12@1"},
			status:  400,
			code:    "malformed_request",
			field:   "Cqrs-After",
			words:   "there are 12",
		},

		// Parameters.
		{
			name:   "unknown parameter",
			path:   "/v1/orders?colour=red",
			status: 400,
			code:   "malformed_request",
			field:  "colour",
			words:  "minTotal",
		},
		{
			name:   "unknown parameter where there are none",
			path:   "/v1/orders/o1?x=1",
			status: 400,
			code:   "malformed_request",
			field:  "x",
		},
		{
			name:   "unknown parameter of a command",
			method: "POST",
			path:   "/v1/orders/o1/pay?force=1",
			status: 400,
			code:   "malformed_request",
			field:  "force",
		},
		{
			name:   "parameter twice",
			path:   "/v1/orders?limit=1&limit=2",
			status: 400,
			code:   "malformed_request",
			field:  "limit",
		},
		{name: "broken percent-encoding", path: "/v1/orders?status=%zz", status: 400, code: "malformed_request"},
		{name: "limit of 0", path: "/v1/orders?limit=0", status: 400, code: "malformed_request", field: "limit"},
		{
			name:   "limit too large",
			path:   "/v1/orders?limit=201",
			status: 400,
			code:   "malformed_request",
			field:  "limit",
			words:  "200",
		},
		{
			name:   "limit that is no number",
			path:   "/v1/customers?limit=ten",
			status: 400,
			code:   "malformed_request",
			field:  "limit",
		},
		{name: "empty limit", path: "/v1/customers?limit=", status: 400, code: "malformed_request", field: "limit"},
		{
			name:   "limit of events",
			path:   "/v1/orders/o1/events?limit=1000",
			status: 400,
			code:   "malformed_request",
			field:  "limit",
		},
		{
			name:   "unknown status",
			path:   "/v1/orders?status=lost",
			status: 400,
			code:   "malformed_request",
			field:  "status",
			words:  "placed, paid",
		},
		{
			name:   "empty customer",
			path:   "/v1/orders?customer=",
			status: 400,
			code:   "malformed_request",
			field:  "customer",
			words:  "leave it out",
		},
		{
			name:   "customer without a value",
			path:   "/v1/orders?customer",
			status: 400,
			code:   "malformed_request",
			field:  "customer",
			words:  "it is empty",
		},
		{
			name:   "empty time",
			path:   "/v1/orders/o1/state?recordedAt=",
			status: 400,
			code:   "malformed_request",
			field:  "recordedAt",
			words:  "it is empty",
		},
		{
			name:   "empty day",
			path:   "/v1/sales/daily?from=",
			status: 400,
			code:   "malformed_request",
			field:  "from",
			words:  "it is empty",
		},
		{
			name:   "date that there is not",
			path:   "/v1/orders?placedFrom=2026-02-30",
			status: 400,
			code:   "malformed_request",
			field:  "placedFrom",
		},
		{
			name:   "plus that is a space",
			path:   "/v1/orders?placedTo=2026-02-01T00:00:00+01:00",
			status: 400,
			code:   "malformed_request",
			field:  "placedTo",
			words:  "%2B",
		},
		{
			name:   "amount with three decimals",
			path:   "/v1/orders?minTotal=1.234",
			status: 400,
			code:   "malformed_request",
			field:  "minTotal",
		},
		{
			name:   "negative amount",
			path:   "/v1/orders?minTotal=-1",
			status: 400,
			code:   "malformed_request",
			field:  "minTotal",
		},
		{name: "sort with a NUL", path: "/v1/orders?sort=%00", status: 400, code: "malformed_request", field: "sort"},
		{name: "query that is no UTF-8", path: "/v1/orders?q=%ff", status: 400, code: "malformed_request", field: "q"},
		{
			name:   "oversized query",
			path:   "/v1/orders?q=" + strings.Repeat("q", 1001),
			status: 400,
			code:   "malformed_request",
			field:  "q",
		},
		{
			name:   "unknown facet",
			path:   "/v1/orders?facets=status,colour",
			status: 400,
			code:   "malformed_request",
			field:  "facets",
		},
		{
			name:   "after that is no number",
			path:   "/v1/orders/o1/events?after=-1",
			status: 400,
			code:   "malformed_request",
			field:  "after",
		},
		{
			name:   "after and cursor",
			path:   "/v1/orders/o1/events?after=1&cursor=2",
			status: 400,
			code:   "malformed_request",
			field:  "cursor",
		},
		{
			name:   "version 0",
			path:   "/v1/orders/o1/state?version=0",
			status: 400,
			code:   "malformed_request",
			field:  "version",
		},
		{
			name:   "time without a zone",
			path:   "/v1/orders/o1/state?effectiveAt=2026-01-01T12:00:00",
			status: 400,
			code:   "malformed_request",
			field:  "effectiveAt",
		},
		{
			name:   "time that is none in Go",
			path:   "/v1/orders/o1/state?effectiveAt=0001-01-01T00:00:00Z",
			status: 400,
			code:   "malformed_request",
			field:  "effectiveAt",
		},
		{
			name:   "two points in time",
			path:   "/v1/orders/o1/state?version=1&recordedAt=2026-01-01T00:00:00Z",
			status: 400,
			code:   "malformed_request",
			field:  "recordedAt",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := apitest.New(t)
			method := tc.method
			if method == "" {
				method = http.MethodGet
			}

			r := f.Do(method, tc.path, tc.body, tc.headers...).Want(tc.status)
			p := r.Problem()
			if p.Code != tc.code {
				t.Errorf("the code is %s, not %s", p.Code, tc.code)
			}
			if tc.field != "" && (len(p.Errors) == 0 || p.Errors[0].Field != tc.field || p.Errors[0].Message == "") {
				t.Errorf("errors are %v; they should name %s", p.Errors, tc.field)
			}
			if !strings.Contains(p.Detail, tc.words) {
				t.Errorf("the detail %q should contain %q", p.Detail, tc.words)
			}
			if tc.status == 405 && r.Header.Get("Allow") == "" {
				t.Error("Allow is missing")
			}

			if n := len(f.Processor.Published()); n != 0 {
				t.Errorf("%d commands were published", n)
			}
		})
	}
}

func TestPanic(t *testing.T) {
	f := apitest.New(t)
	f.Processor.Override = func(wire.Command, string, string, []byte) (wire.Outcome, error) { panic("secret cause") }
	r := f.Do(http.MethodPost, "/v1/orders/o1/pay", "").Want(500)
	if p := r.Problem(); p.Code != "internal" || strings.Contains(r.Body, "secret") ||
		strings.Contains(r.Body, "goroutine") {
		t.Errorf("the response is %s", r.Body)
	}

	if log := f.Log.String(); !strings.Contains(log, "secret cause") || !strings.Contains(log, "goroutine") {
		t.Errorf("cause and stack are not in the log: %s", log)
	}
}

func TestRepeatedHeaders(t *testing.T) {
	f := apitest.New(t)
	for _, name := range []string{"Idempotency-Key", "If-Match", "If-None-Match", "Cqrs-Unit"} {
		r := httptest.NewRequest(http.MethodPost, "/v1/orders/o1/pay", nil)
		r.Header[name] = []string{`"1"`, `"2"`}
		if p := f.Send(r).Want(400).Problem(); p.Errors[0].Field != name {
			t.Errorf("%s twice: %v", name, p.Errors)
		}
	}
}
