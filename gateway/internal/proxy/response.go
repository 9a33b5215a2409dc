package proxy

import (
	"net/http"
	"slices"
	"strings"
)

// finishResponseHeader changes the header of every response just before it is sent.
//
// Only the gateway's CORS headers are sent. A browser rejects a response with two Access-Control-Allow-Origin headers,
// and a backend's "*" would let sites read the response that are not in Config.Origins.
func (c *call) finishResponseHeader(h http.Header) {
	for name := range h {
		if isInternalResponseHeader(name) || strings.HasPrefix(name, "Access-Control-") {
			delete(h, name)
		}
	}

	for name, values := range c.cors.Header() {
		h[name] = slices.Concat(h[name], values)
	}

	mergeVary(h)
}

// isInternalResponseHeader reports whether a header reveals the software or the infrastructure behind the gateway.
func isInternalResponseHeader(name string) bool {
	return name == "Server" || name == "Via" || name == "X-Powered-By" ||
		strings.HasPrefix(name, "X-Envoy-") || strings.HasPrefix(name, "X-Amz") ||
		strings.HasPrefix(name, "Cqrs-") && !publicResponseHeaders[name]
}

// mergeVary joins the Vary headers of the gateway and the backend into one line without duplicates, because some caches
// read only one line.
func mergeVary(h http.Header) {
	if len(h["Vary"]) < 2 {
		return
	}

	var names []string
	for name := range strings.SplitSeq(strings.Join(h["Vary"], ","), ",") {
		name = http.CanonicalHeaderKey(strings.TrimSpace(name))
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	if slices.Contains(names, "*") {
		names = []string{"*"}
	}

	h.Set("Vary", strings.Join(names, ", "))
}
