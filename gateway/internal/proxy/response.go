package proxy

import (
	"net/http"
	"strings"
)

// removeInternalResponseHeaders removes headers that reveal the software or the infrastructure behind the gateway.
func removeInternalResponseHeaders(h http.Header) {
	for name := range h {
		switch {
		case name == "Server", name == "Via", name == "X-Powered-By", strings.HasPrefix(name, "X-Envoy-"),
			strings.HasPrefix(name, "X-Amz"),
			strings.HasPrefix(name, "Cqrs-") && !publicResponseHeaders[name]:
			delete(h, name)
		}
	}
}
