package proxy_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
)

// Informational responses of a backend are not forwarded, and do not remove the headers that the gateway has set.
func TestInformationalResponsesAreNotForwarded(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // responds with 100 if the request expects it
			w.Header().Set("Cqrs-Internal", "x")
			w.WriteHeader(http.StatusEarlyHints)
			w.WriteHeader(http.StatusOK)
		}))
	})
	for _, expect := range []string{"", "100-continue"} {
		// The body is larger than the buffer that the gateway fills before it forwards a request.
		got := f.send("POST", "/", strings.Repeat("x", 100<<10), "Expect", expect)
		if got.status != 200 || got.header.Get("X-Content-Type-Options") != "nosniff" ||
			got.header.Get("X-Request-Id") == "" || got.header.Get("Cqrs-Internal") != "" {
			t.Errorf("with %q: %s", expect, got)
		}
	}
}
