package httpserver

import (
	"fmt"
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/http/trace"
)

// Limits of a request's URL and header, in bytes. More is read than is accepted, because net/http refuses what it has
// not read without a reason, and a client whose filter has too many values needs one.
const (
	maxHead  = 32 << 10
	readHead = 512 << 10 // half of what net/http reads by default; enough for 10,000 UUIDs
)

// limitHead refuses requests whose URL or header is larger than maxHead.
func limitHead(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		size := len(r.Host)
		for name, values := range r.Header {
			for _, v := range values {
				size += len(name) + len(v) + len(": \r\n")
			}
		}

		var p *httpproblem.Problem
		switch {
		case len(r.RequestURI) > maxHead:
			p = httpproblem.Malformed(fmt.Sprintf(
				"The URL has %d bytes; at most %d are allowed. A filter takes at most 100 values.",
				len(r.RequestURI), maxHead))
		case size > maxHead:
			p = httpproblem.Malformed(fmt.Sprintf("The header has %d bytes; at most %d are allowed.", size, maxHead))
			p.Status = http.StatusRequestHeaderFieldsTooLarge
		default:
			next.ServeHTTP(w, r)
			return
		}

		w.Header().Set("Connection", "close")
		p.Write(w, r, trace.Of(r.Header).TraceID)
	})
}
