package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	"github.com/cqrsflow/cqrsflow/query"
)

func TestTheStatusOfARejectionFollowsFromItsCode(t *testing.T) {
	for code, status := range map[string]int{
		wire.CodePermissionDenied:  http.StatusForbidden,
		wire.CodeUnknownCommand:    http.StatusNotFound,
		wire.CodeStreamUndecodable: http.StatusInternalServerError,
		"order_not_paid":           http.StatusConflict,
	} {
		assert.Equal(t, status, api.ProblemOfRejection(&event.Rejection{Code: code}).Status, code)
	}
}

// TestResponses has every kind of response to a command. The bodies are in testdata/responses.
func TestResponses(t *testing.T) {
	outcome := func(o wire.Outcome) func(wire.Command, string, string, []byte) (wire.Outcome, error) {
		return func(c wire.Command, aggregate, _ string, _ []byte) (wire.Outcome, error) {
			o.Aggregate = aggregate
			o.Stream = c.Stream
			o.CommandID = c.ID
			return o, nil
		}
	}
	fails := func(err error) func(wire.Command, string, string, []byte) (wire.Outcome, error) {
		return func(wire.Command, string, string, []byte) (wire.Outcome, error) { return wire.Outcome{}, err }
	}
	secret := errors.New("dial tcp 10.1.2.3:9092: connect: connection refused")
	for _, tc := range []struct {
		name     string
		before   []string // paths and bodies of commands that come first
		override func(wire.Command, string, string, []byte) (wire.Outcome, error)
		path     string
		body     string
		headers  []string
		status   int
		want     map[string]string // headers
	}{
		{
			name:   "accepted",
			path:   "/v1/orders/o1/place",
			body:   apitest.PlaceBody,
			status: 200,
			want: map[string]string{
				"ETag":                `"1"`,
				"Cqrs-Position":       "order/3@1",
				"Content-Type":        "application/json",
				"Cache-Control":       "no-store",
				"Idempotent-Replayed": "",
			},
		},
		{
			name:   "nothing_to_do",
			before: []string{"/v1/orders/o1/place", apitest.PlaceBody, "/v1/orders/o1/cancel", `{"reason":"changed my mind"}`},
			path:   "/v1/orders/o1/cancel",
			status: 200,
			want:   map[string]string{"ETag": `"2"`},
		},
		{
			name:    "replayed",
			before:  []string{"/v1/orders/o1/place", apitest.PlaceBody, "/v1/orders/o1/pay", ""},
			path:    "/v1/orders/o1/place",
			body:    apitest.PlaceBody,
			headers: []string{"Idempotency-Key", "key-0"},
			status:  200,
			want:    map[string]string{"Idempotent-Replayed": "true", "ETag": `"1"`},
		},
		{
			name:    "async",
			path:    "/v1/orders/o1/place",
			body:    apitest.PlaceBody,
			headers: []string{"Prefer", "respond-async"},
			status:  202,
			want: map[string]string{
				"Location":           "/v1/orders/o1/commands/key?offset=0",
				"Preference-Applied": "respond-async",
				"ETag":               "",
			},
		},
		{
			name:    "async_in_time",
			path:    "/v1/orders/o1/place",
			body:    apitest.PlaceBody,
			headers: []string{"Prefer", "respond-async, wait=5"},
			status:  200,
			want:    map[string]string{"ETag": `"1"`},
		},
		{
			name:     "async_late",
			path:     "/v1/orders/o1/place",
			body:     apitest.PlaceBody,
			headers:  []string{"Prefer", "respond-async, wait=5"},
			override: fails(transport.PendingError{Offset: 7}),
			status:   202,
			want:     map[string]string{"Location": "/v1/orders/o1/commands/key?offset=7"},
		},
		{
			name:     "async_unknown",
			path:     "/v1/orders/o1/place",
			body:     apitest.PlaceBody,
			headers:  []string{"Prefer", "respond-async, wait=5"},
			override: fails(event.ErrOutcomeUnknown),
			status:   504,
			want:     map[string]string{"Location": ""},
		},
		{
			name:   "rejected",
			before: []string{"/v1/orders/o1/place", apitest.PlaceBody},
			path:   "/v1/orders/o1/ship",
			status: 409,
			want:   map[string]string{"ETag": ""},
		},
		{name: "rejected_absent", path: "/v1/orders/o1/pay", body: "{}", status: 409},
		{
			name:    "conflict",
			before:  []string{"/v1/orders/o1/place", apitest.PlaceBody},
			path:    "/v1/orders/o1/pay",
			headers: []string{"If-Match", `"7"`},
			status:  412,
		},
		{
			name:    "conflict_exists",
			before:  []string{"/v1/orders/o1/place", apitest.PlaceBody},
			path:    "/v1/orders/o1/place",
			body:    apitest.PlaceBody,
			headers: []string{"If-None-Match", "*"},
			status:  412,
		},
		{name: "conflict_absent", path: "/v1/orders/o1/pay", headers: []string{"If-Match", `"1"`}, status: 412},
		{
			name:   "invalid",
			path:   "/v1/orders/o1/place",
			body:   `{"customer":"c 1","lines":[{"sku":"","quantity":0,"total":{"amount":"-1","currency":"USD"}}]}`,
			status: 422,
		},
		{
			name: "reused",
			override: outcome(wire.Outcome{
				Kind:    event.Invalid,
				Code:    "command_id_reused",
				Message: "the command ID key was used for another command of o1",
			}),
			path:   "/v1/orders/o1/pay",
			status: 422,
		},
		{
			name: "wrong_partition",
			override: outcome(wire.Outcome{
				Kind:    event.Invalid,
				Code:    "wrong_partition",
				Message: "the key o1 belongs on partition 1",
			}),
			path:   "/v1/orders/o1/pay",
			status: 422,
		},
		{
			name: "failed",
			override: outcome(wire.Outcome{
				Kind:    event.Rejected,
				Version: 1,
				Code:    "internal",
				Message: "the command could not be decided",
			}),
			path:   "/v1/orders/o1/pay",
			status: 500,
		},
		{
			name:     "denied",
			override: outcome(wire.Outcome{Kind: event.Denied, Code: "permission_denied", Message: "not yours"}),
			path:     "/v1/orders/o1/pay",
			status:   403,
		},
		{
			name:     "unavailable",
			override: fails(fmt.Errorf("%w: %w", event.ErrUnavailable, secret)),
			path:     "/v1/orders/o1/pay",
			status:   503,
			want:     map[string]string{"Retry-After": "1"},
		},
		{
			name:     "not_connected_in_time",
			override: fails(fmt.Errorf("produce: %w", context.DeadlineExceeded)),
			path:     "/v1/orders/o1/pay",
			status:   503,
		},
		{
			name:     "outcome_unknown",
			override: fails(fmt.Errorf("%w: %w", event.ErrOutcomeUnknown, context.DeadlineExceeded)),
			path:     "/v1/orders/o1/pay",
			status:   504,
		},
		{name: "broken", override: fails(secret), path: "/v1/orders/o1/pay", status: 500},
		{
			name:     "bad_state",
			override: outcome(wire.Outcome{Kind: event.Accepted, Version: 1, State: []byte{0xff}}),
			path:     "/v1/orders/o1/pay",
			status:   200,
		},
		{
			name:     "large_state",
			override: outcome(wire.Outcome{Kind: event.Accepted, Version: 3}),
			path:     "/v1/orders/o1/pay",
			status:   200,
		},
		{
			name:   "another_aggregate",
			path:   "/v1/accounts/a1/deposit",
			body:   `{"amount":"7"}`,
			status: 200,
			want:   map[string]string{"Cqrs-Position": "account/3@1"},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := apitest.New(t)
			for i := 0; i+1 < len(tc.before); i += 2 {
				f.Do(http.MethodPost, tc.before[i], tc.before[i+1], "Idempotency-Key", fmt.Sprint("key-", i)).Want(200)
			}

			f.Processor.Override = tc.override
			headers := append([]string{"Idempotency-Key", "key"}, tc.headers...)
			r := f.Do(http.MethodPost, tc.path, tc.body, headers...).Want(tc.status)
			for name, want := range tc.want {
				if got := r.Header.Get(name); got != want {
					t.Errorf("header %s is %q, not %q", name, got, want)
				}
			}

			if tc.status >= 400 {
				r.Problem()
			}
			if strings.Contains(r.Body, "10.1.2.3") {
				t.Errorf("the response leaks an address: %s", r.Body)
			}

			apitest.Golden(t, "responses/"+tc.name+".json", r.Masked())
		})
	}
}

func TestWaitingForReadModels(t *testing.T) {
	for _, tc := range []struct {
		name      string
		requested string
		late      []string
		behind    string
	}{
		{"none", "", nil, ""},
		{"all in time", "sql, search, history", nil, ""},
		{"search is late", "sql, search,history", []string{"orders_search"}, `"behind":["search"]`},
		{"one of SQL is late", "history,sql", []string{"daily_sales"}, `"behind":["sql"]`},
		{"all are late", "search,sql", []string{"orders", "orders_search"}, `"behind":["search","sql"]`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := apitest.New(t)
			for _, name := range tc.late {
				f.Models[name].Err = query.ErrBehind
			}

			r := f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody, "Cqrs-Wait-For", tc.requested,
				"Prefer", "wait=7").Want(200)
			if tc.behind == "" && strings.Contains(r.Body, "behind") || !strings.Contains(r.Body, tc.behind) {
				t.Errorf("want %s in %s", tc.behind, r.Body)
			}

			if tc.requested != "" {
				m := f.Models["history"]
				if tc.name == "all are late" {
					m = f.Models["orders"]
				}

				if diff := cmp.Diff([]event.Position{
					{Aggregate: "order", Partition: 3, Offset: 1},
				}, m.Requested); diff != "" {
					t.Errorf("waited for (-want +got):\n%s", diff)
				}

				if s := m.Within.Seconds(); s > 7 || s < 5 {
					t.Errorf("it would have waited for %.1f s, not 7", s)
				}
			}
		})
	}

	t.Run("a rejection does not wait", func(t *testing.T) {
		f := apitest.New(t)
		f.Do(http.MethodPost, "/v1/orders/o1/pay", "", "Cqrs-Wait-For", "sql").Want(409)
		if f.Models["orders"].Within != 0 {
			t.Error("it waited")
		}
	})
	t.Run("a read model that this server cannot see counts as behind", func(t *testing.T) {
		f := apitest.New(t, func(c *apitest.Setup) { c.WaitFor = map[string][]string{"search": {"elsewhere"}} })
		r := f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody, "Cqrs-Wait-For", "search").Want(200)
		if !strings.Contains(r.Body, `"behind":["search"]`) {
			t.Error(r.Body)
		}
	})
}

// With return=minimal, the outcome on the log does not contain the state either.
func TestMinimalResponses(t *testing.T) {
	f := apitest.New(t)
	f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody, "Prefer", `wait=5, return="minimal"`).Want(200)
	f.Do(http.MethodPost, "/v1/commands", `{"aggregate":"order","id":"o1","command":"pay"}`, "Content-Type",
		"application/x-ndjson", "Prefer", "return=minimal").Want(200)
	f.Do(http.MethodPost, "/v1/orders/o1/ship", "", "Prefer", "return=representation, return=minimal").Want(200)
	for i, want := range []bool{false, false, true} {
		if c := f.Processor.Published()[i]; c.ReturnState != want {
			t.Errorf("%s requests the state: %v", c.Type, c.ReturnState)
		}
	}
}

func TestWhatIsPublished(t *testing.T) {
	f := apitest.New(t)
	const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody, "If-None-Match", "*", "Traceparent", parent,
		"X-Request-Id", "request-1").Want(200)
	f.Do(http.MethodPost, "/v1/orders/o1/pay", "", "If-Match", `"1"`, "Idempotency-Key", "a key/with more").Want(200)
	first := f.Processor.Published()[0]
	second := f.Processor.Published()[1]
	if len(first.ID) != 36 || first.Type != "order.v1.PlaceOrder" || first.Stream != "o1" ||
		first.ExpectedVersion == nil || *first.ExpectedVersion != 0 || !first.ReturnState || !first.Time.IsZero() {
		t.Errorf("published %+v", first)
	}

	if first.CorrelationID != "request-1" || !strings.HasPrefix(first.TraceParent, parent[:36]) ||
		first.TraceParent == parent || !strings.HasSuffix(first.TraceParent, "-01") {
		t.Errorf("trace %q, correlation %q", first.TraceParent, first.CorrelationID)
	}

	if second.ID != "a key/with more" || second.ExpectedVersion == nil || *second.ExpectedVersion != 1 {
		t.Errorf("published %+v", second)
	}

	r := f.Do(http.MethodPost, "/v1/orders/o:1/pay", "", "Prefer", "respond-async", "Idempotency-Key",
		"a key/with more")
	if got := r.Want(202).Header.Get("Location"); got != "/v1/orders/o:1/commands/a%20key%2Fwith%20more?offset=0" {
		t.Errorf("Location is %s", got)
	}
}
