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
	b := newFixture(t, func(c *proxy.Config) {
		c.Table = to(remote(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // responds with 100 if the request expects it
			w.Header().Set("Cqrs-Internal", "x")
			w.WriteHeader(http.StatusEarlyHints)
			w.WriteHeader(http.StatusOK)
		}))
	})
	for _, expect := range []string{"", "100-continue"} {
		// The body is larger than the buffer that the gateway fills before it forwards a request.
		g := b.send("POST", "/", strings.Repeat("x", 100<<10), "Expect", expect)
		if g.status != 200 || g.header.Get("X-Content-Type-Options") != "nosniff" ||
			g.header.Get("X-Request-Id") == "" || g.header.Get("Cqrs-Internal") != "" {
			t.Errorf("with %q: %s", expect, g)
		}
	}
}
