package routeapi

import (
	"fmt"
	"maps"
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// bufferedResponse is the http.ResponseWriter of a custom handler. Nothing is sent until the handler has succeeded, so
// an error, a panic or a timeout can always replace a partial response with a problem.
type bufferedResponse struct{ api.ResponseBuffer }

// WriteHeader ignores informational responses (1xx). Like net/http, it panics if the status is invalid.
func (b *bufferedResponse) WriteHeader(status int) {
	if status < 100 || status > 999 {
		panic(fmt.Sprintf("invalid status %d", status))
	}

	b.ResponseBuffer.WriteHeader(status)
}

// sendTo writes the response. It is not cached, unless the handler has set Cache-Control, because it usually depends
// on the caller. It is plain text, unless the handler has set Content-Type. net/http would guess the type, so a user's
// text could become an HTML page with the origin of the console.
func (b *bufferedResponse) sendTo(w http.ResponseWriter) {
	b.WriteHeader(http.StatusOK)
	w.Header().Set("Cache-Control", "no-store")
	if b.Body.Len() > 0 {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	}

	maps.Copy(w.Header(), b.Header())
	w.WriteHeader(b.Status)
	_, _ = w.Write(b.Body.Bytes()) // fails only if the caller has disconnected
}
