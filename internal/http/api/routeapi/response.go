package routeapi

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
)

// bufferedResponse is the http.ResponseWriter of a custom handler. Nothing is sent until the handler has succeeded, so
// an error, a panic or a timeout can always replace a partial response with a problem.
type bufferedResponse struct {
	header http.Header
	// status is 0 until the handler has set it, or has begun the body.
	status int
	body   bytes.Buffer
}

func (b *bufferedResponse) Header() http.Header { return b.header }

// WriteHeader ignores informational responses (1xx). Like net/http, it panics if the status is invalid.
func (b *bufferedResponse) WriteHeader(status int) {
	if status < 100 || status > 999 {
		panic(fmt.Sprintf("invalid status %d", status))
	}

	if b.status == 0 && status >= http.StatusOK {
		b.status = status
	}
}

func (b *bufferedResponse) Write(data []byte) (int, error) {
	b.WriteHeader(http.StatusOK)
	return b.body.Write(data)
}

// sendTo writes the response. It is not cached, unless the handler has set Cache-Control, because it usually depends
// on the caller. It is plain text, unless the handler has set Content-Type. net/http would guess the type, so a user's
// text could become an HTML page with the origin of the console.
func (b *bufferedResponse) sendTo(w http.ResponseWriter) {
	b.WriteHeader(http.StatusOK)
	w.Header().Set("Cache-Control", "no-store")
	if b.body.Len() > 0 {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	}

	maps.Copy(w.Header(), b.header)
	w.WriteHeader(b.status)
	_, _ = w.Write(b.body.Bytes()) // fails only if the caller has disconnected
}
