package proxy

import (
	"net/http"
	"strings"
)

// responseWriter records the status and size of a response, and removes internal headers from it.
type responseWriter struct {
	http.ResponseWriter
	status int   // 0 until the header has been written
	bytes  int64 // size of the body so far
}

// WriteHeader records the status. A status below 200 is only informational, and is not recorded.
func (w *responseWriter) WriteHeader(status int) {
	if status >= http.StatusOK && w.status == 0 {
		w.status = status
		removeInternalResponseHeaders(w.Header())
	}

	w.ResponseWriter.WriteHeader(status)
}

func (w *responseWriter) Write(b []byte) (int, error) {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}

	n, err := w.ResponseWriter.Write(b)
	w.bytes += int64(n)
	return n, err
}

// Unwrap lets http.ResponseController reach the connection.
func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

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
