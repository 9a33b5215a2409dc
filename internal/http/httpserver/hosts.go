package httpserver

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Hosts are the names under which a server may be requested. The zero value accepts all names.
//
// A website can point its own name at a server that only its visitor can reach (DNS rebinding). The browser then
// treats the server as part of that website, so checks of the origin do not help. Only the Host header shows the
// foreign name. No website can own an IP address or "localhost", so these are always accepted.
type Hosts []string

// Check returns an error that wraps event.ErrConfig if an element is not a plain host name.
func (h Hosts) Check() error {
	for _, name := range h {
		if name == "" || strings.ContainsAny(name, ":/* ") {
			return fmt.Errorf("%w: %q is not a host name such as shop.example, without a scheme, a port or a wildcard",
				event.ErrConfig, name)
		}
	}

	return nil
}

// Protect returns a handler that responds with 421 to requests for other hosts, and passes the rest on to next.
func (h Hosts) Protect(next http.Handler) http.Handler {
	if len(h) == 0 {
		return next
	}

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !h.accepts(r.Host) {
			problem := api.CustomProblem(http.StatusMisdirectedRequest, "unknown_host", "Unknown host",
				"The name in the Host header is not in this server's setting http.hosts.")
			problem.Write(w, r, api.TraceOf(r.Header).TraceID)
			return
		}

		next.ServeHTTP(w, r)
	})
}

// accepts reports whether the value of a Host header is permitted.
func (h Hosts) accepts(header string) bool {
	host, _, err := net.SplitHostPort(header)
	if err != nil { // there is no port
		host = strings.Trim(header, "[]")
	}

	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}

	matches := func(name string) bool { return strings.EqualFold(name, host) }
	return matches("localhost") || slices.ContainsFunc(h, matches)
}
