package proxy

import (
	"net/http"
	"strings"
)

// answer records the status and size of an answer, and removes internal headers from it.
type answer struct {
	http.ResponseWriter
	status int
	bytes  int64
}

// WriteHeader records the status. One below 200 is not yet the answer.
func (a *answer) WriteHeader(status int) {
	if status >= http.StatusOK && a.status == 0 {
		a.status = status
		hide(a.Header())
	}

	a.ResponseWriter.WriteHeader(status)
}

func (a *answer) Write(b []byte) (int, error) {
	if a.status == 0 {
		a.WriteHeader(http.StatusOK)
	}

	n, err := a.ResponseWriter.Write(b)
	a.bytes += int64(n)
	return n, err
}

// Unwrap lets http.ResponseController reach the connection.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// hide removes headers that reveal internals.
func hide(h http.Header) {
	for name := range h {
		switch {
		case name == "Server", name == "Via", name == "X-Powered-By", strings.HasPrefix(name, "X-Envoy-"),
			strings.HasPrefix(name, "X-Amz"),
			strings.HasPrefix(name, "Cqrs-") && !shown[name]:
			delete(h, name)
		}
	}
}
