package httpserver

import (
	"fmt"
	"net/http"
)

// Limits for the URL and the header of a request, in bytes. The server reads more than it accepts, because net/http
// rejects a request above the read limit without an explanation. A client whose filter has too many values needs that
// explanation.
const (
	// maxHead is the largest URL, and the largest header, that the server accepts.
	maxHead = 32 << 10
	// readHead is how much the server reads of the URL and the header together.
	readHead = 512 << 10 // half of what net/http reads by default; enough for 10,000 UUIDs
)

// limitHead rejects requests whose URL or header is larger than maxHead.
func limitHead(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		headerSize := len(r.Host)
		for name, values := range r.Header {
			for _, v := range values {
				headerSize += len(name) + len(v) + len(": \r\n")
			}
		}

		var problem *Problem
		switch {
		case len(r.RequestURI) > maxHead:
			problem = Malformed(fmt.Sprintf(
				"The URL has %d bytes; at most %d are allowed. A filter takes at most 100 values.",
				len(r.RequestURI), maxHead))
		case headerSize > maxHead:
			problem = Malformed(fmt.Sprintf("The header has %d bytes; at most %d are allowed.",
				headerSize, maxHead))
			problem.Status = http.StatusRequestHeaderFieldsTooLarge
		default:
			next.ServeHTTP(w, r)
			return
		}

		w.Header().Set("Connection", "close")
		problem.Write(w, r, TraceOf(r.Header).TraceID)
	})
}
