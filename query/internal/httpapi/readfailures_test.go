package httpapi_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	"github.com/cqrsflow/cqrsflow/query"
)

func TestReadFailures(t *testing.T) {
	secret := errors.New(`ERROR: relation "orders" does not exist (SQLSTATE 42P01) at db.internal:5432`)
	for _, tc := range []struct {
		name   string
		path   string
		err    error
		status int
		code   string
	}{
		{"absent order", "/v1/orders/o1", event.ErrNotFound, 404, "not_found"},
		{"absent customer", "/v1/customers/c1", event.ErrNotFound, 404, "not_found"},
		{"absent stream", "/v1/orders/o1/events", event.ErrNotFound, 404, "not_found"},
		{"absent state", "/v1/customers/c1/state", event.ErrNotFound, 404, "not_found"},
		{"absent command", "/v1/orders/o1/commands/x", event.ErrNotFound, 404, "command_not_found"},
		{"not yet", "/v1/orders/o1/state?version=9", query.ErrNotYet, 404, "not_yet"},
		{"bad cursor", "/v1/orders?cursor=abc", readstore.ErrBadCursor, 400, "malformed_request"},
		{
			"bad sort",
			"/v1/customers?sort=age",
			&readstore.BadSortError{Sort: "age", Allowed: []string{"id"}},
			400,
			"malformed_request",
		},
		{"bad search", "/v1/orders?q=x&cursor=abc", readstore.ErrBadCursor, 400, "malformed_request"},
		{
			"undecodable",
			"/v1/orders/o1/state",
			&readstore.EventError{Version: 7, Type: "order.v9.X", Err: event.ErrUndecodable},
			500,
			"undecodable_event",
		},
		{
			"an event of a newer release",
			"/v1/orders/o1/state",
			&readstore.EventError{Version: 7, Type: "order.v9.X", Err: event.ErrUnknownType},
			503,
			"unavailable",
		},
		{
			"gap",
			"/v1/orders/o1/state",
			fmt.Errorf("%w: version 3 follows 1", event.ErrCorrupt),
			500,
			"history_incomplete",
		},
		{"store down", "/v1/orders/o1", fmt.Errorf("%w: %w", event.ErrUnavailable, secret), 503, "unavailable"},
		{"search down", "/v1/orders?q=x", fmt.Errorf("%w: %w", event.ErrUnavailable, secret), 503, "unavailable"},
		{"broken", "/v1/orders", secret, 500, "internal"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := apitest.New(t)
			f.Orders.Err = tc.err
			f.Customers.Err = tc.err
			f.History.Err = tc.err
			r := f.Do(http.MethodGet, tc.path, "").Want(tc.status)
			p := r.Problem()
			if p.Code != tc.code {
				t.Errorf("the code is %s, not %s", p.Code, tc.code)
			}
			if tc.status == 400 && len(p.Errors) == 0 {
				t.Error("no parameter is named")
			}
			if tc.status == 503 && r.Header.Get("Retry-After") == "" {
				t.Error("Retry-After is missing")
			}
			if tc.code == "undecodable_event" && !strings.Contains(p.Detail, "order.v9.X") {
				t.Errorf("the detail does not say which event: %s", p.Detail)
			}

			for _, leak := range []string{"SQLSTATE", "db.internal", "relation"} {
				if strings.Contains(r.Body, leak) {
					t.Errorf("the response leaks %q: %s", leak, r.Body)
				}
			}

			if tc.status >= 500 && !strings.Contains(f.Log.String(), p.TraceID) {
				t.Error("the log does not have the trace ID")
			}
		})
	}
}
