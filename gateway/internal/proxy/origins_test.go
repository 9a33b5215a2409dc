package proxy_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

// An API without a Gateway in front treats pages in browsers as a Gateway does.
func TestOriginsWithoutAGateway(t *testing.T) {
	const ours, other = "https://shop.example", "https://evil.example"
	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
			t.Errorf("the API would check the origin again: %v", r.Header)
		}
	})
	for _, sites := range [][]string{{ours}, nil} {
		o, err := httpserver.NewOrigins(sites)
		if err != nil {
			t.Fatal(err)
		}

		send := func(method, origin string, header ...string) *httptest.ResponseRecorder {
			r := httptest.NewRequest(method, "/v1/orders/o-1/pay", nil)
			w := httptest.NewRecorder()
			r.Header.Set("Origin", origin)
			for i := 0; i+1 < len(header); i += 2 {
				r.Header.Set(header[i], header[i+1])
			}

			o.Protect(api, func(*http.Request) bool { return false }).ServeHTTP(w, r)
			return w
		}
		trusted := len(sites) > 0
		if w := send("POST", ours, "Sec-Fetch-Site", "cross-site"); (w.Code == 200) != trusted ||
			(w.Header().Get("Access-Control-Allow-Origin") == ours) != trusted {
			t.Errorf("%v: a page of %s: %d %v", sites, ours, w.Code, w.Header())
		}

		if w := send("POST", other, "Sec-Fetch-Site", "cross-site"); w.Code != 403 ||
			w.Header().Get("Access-Control-Allow-Origin") != "" ||
			w.Header().Get("Content-Type") != "application/problem+json" {
			t.Errorf("%v: a page of %s: %d %v", sites, other, w.Code, w.Header())
		}

		if w := send("OPTIONS", ours, "Access-Control-Request-Method", "POST", "Access-Control-Request-Headers",
			"authorization"); trusted &&
			(w.Code != 204 || w.Header().Get("Access-Control-Allow-Headers") != "authorization") {
			t.Errorf("%v: a preflight: %d %v", sites, w.Code, w.Header())
		}

		if w := send("POST", "http://example.com"); w.Code != 200 {
			t.Errorf("%v: a page of the same origin: %d", sites, w.Code)
		}
	}

	if _, err := httpserver.NewOrigins([]string{"https://shop.example/x"}); !errors.Is(err, event.ErrConfig) {
		t.Errorf("an origin with a path: %v", err)
	}
}
