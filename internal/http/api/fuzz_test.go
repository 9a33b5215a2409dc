package api_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

func FuzzHeadersAndQuery(f *testing.F) {
	f.Add("limit=1&sort=-total&placedTo=1997-01-01", "order/3@1", "wait=1", `"7"`, "sql")
	f.Add("q=a*&facets=status", "order/3@1, ", "respond-async; x", `W/"a", *`, "search,,history")
	f.Add("minTotal=1.2&cursor=%00", "/@", "wait", `"`, "")
	fix := apitest.New(f)
	f.Fuzz(func(t *testing.T, query, after, prefer, match, waitFor string) {
		fix.T = t
		for _, path := range []string{"/v1/orders", "/v1/customers", "/v1/orders/o1/events", "/v1/sales/daily"} {
			r := httptest.NewRequest(http.MethodGet, path, nil)
			r.URL.RawQuery = query
			r.Header["Cqrs-After"] = []string{after}
			r.Header["Prefer"] = []string{prefer}
			r.Header["If-None-Match"] = []string{match}
			apitest.CheckResponse(t, fix.Send(r))
		}

		r := httptest.NewRequest(http.MethodPost, "/v1/orders/o1/place", strings.NewReader(apitest.PlaceBody))
		r.Header["Content-Type"] = []string{"application/json"}
		r.Header["Prefer"] = []string{prefer}
		r.Header["If-Match"] = []string{match}
		r.Header["Cqrs-Await"] = []string{waitFor}
		r.Header["Cqrs-Wait-For"] = []string{waitFor}
		r.Header["Traceparent"] = []string{after}
		r.Header["X-Request-Id"] = []string{query}
		apitest.CheckResponse(t, fix.Send(r))
	})
}
