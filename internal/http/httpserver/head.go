package httpserver

import (
	"fmt"
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Limits for the URL and the header of a request, in bytes. The server reads more than it accepts, because net/http
// rejects a request above the read limit without an explanation. A client whose filter has too many values needs that
// explanation.
const (
	// maxURL is the largest URL that the server accepts.
	maxURL = 32 << 10
	// maxHeader is the largest header that the server accepts. It has room for the largest access token, also in the
	// encrypted cookies of the console.
	maxHeader = 64 << 10
	// readHead is how much the server reads of the URL and the header together.
	readHead = 512 << 10 // half of what net/http reads by default; enough for 10,000 UUIDs
)

// limitHead rejects requests whose URL or header is too large.
func limitHead(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		headerSize := len(r.Host)
		for name, values := range r.Header {
			headerSize += fieldSize(name, values)
		}

		var problem *api.Problem
		switch {
		case len(r.RequestURI) > maxURL:
			problem = api.NewProblem(api.CodeMalformed, fmt.Sprintf(
				"The URL has %d bytes; at most %d are allowed. A filter takes at most 100 values.",
				len(r.RequestURI), maxURL))
		case headerSize > maxHeader:
			problem = api.NewProblem(api.CodeMalformed, fmt.Sprintf(
				"The header has %d bytes; at most %d are allowed. Its largest field is %.64s.",
				headerSize, maxHeader, largestField(r.Header)))
			problem.Status = http.StatusRequestHeaderFieldsTooLarge
		default:
			next.ServeHTTP(w, r)
			return
		}

		w.Header().Set("Connection", "close")
		problem.Write(w, r, api.TraceOf(r.Header).TraceID)
	})
}

// fieldSize returns the size of a header field in bytes, as HTTP/1.1 sends it.
func fieldSize(name string, values []string) (size int) {
	for _, value := range values {
		size += len(name) + len(value) + len(": \r\n")
	}

	return size
}

// largestField returns the name of the largest field, which is usually Authorization or Cookie.
func largestField(header http.Header) (largest string) {
	largestSize := 0
	for name, values := range header {
		if size := fieldSize(name, values); size > largestSize {
			largest, largestSize = name, size
		}
	}

	return largest
}
