package proxy

import (
	"io"
	"net/http"
)

// lineLimit returns a function that counts the lines of a batch against the route's limits, as if each line were a
// request. The first line has already been counted as the request itself.
//
// The function is first called with the beginning of the body, before the request is forwarded. Only that call can
// reject the batch. Later calls receive the rest while the backend reads it. Those calls may exceed the limit, because
// a batch that is larger than the limit could otherwise never succeed. The caller's next request then has to wait.
func (g *Gateway) lineLimit(call *call, w http.ResponseWriter) func(text []byte) error {
	if !call.route.Batch || g.cfg.Limiter == nil {
		return func([]byte) error { return nil }
	}

	lines := lineCounter{}
	nextHeader := w.Header()
	isFirstChunk := true
	return func(text []byte) error {
		header := nextHeader
		mayReject := isFirstChunk
		// Later calls must not write to the real header, because the response may have begun.
		nextHeader = http.Header{}
		isFirstChunk = false
		newLines := lines.count(text)
		if newLines == 0 {
			return nil
		}

		header.Del("RateLimit")
		header.Del("RateLimit-Policy")
		for i := range call.route.Limits {
			if err := g.take(call, &call.route.Limits[i], header, newLines); err != nil && mayReject {
				return err
			}
		}

		return nil
	}
}

// lineCounter counts lines that are not blank, in a text that arrives in chunks. A line ends with LF, CRLF or CR, as it
// does for the backend. In UTF-16, the count ignores zero bytes, and is too high if a character has the byte of a line
// end. It is never too low.
type lineCounter struct {
	// inLine is set if the current line has already been counted.
	inLine bool
	// seenLine is set once the first line of the whole text has begun.
	seenLine bool
}

// count returns how many lines begin in text, not counting the first line of the first chunk.
func (l *lineCounter) count(text []byte) (n int) {
	for _, b := range text {
		switch {
		case b == '\n' || b == '\r':
			l.inLine = false
		case !l.inLine && b != ' ' && b != '\t' && b != 0:
			if l.seenLine {
				n++
			}

			l.inLine, l.seenLine = true, true
		}
	}

	return n
}

// countedReader counts the lines that it reads. It never rejects a line, because the gateway has already admitted the
// beginning of the body.
type countedReader struct {
	io.Reader
	count func([]byte) error
}

func (r countedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	_ = r.count(p[:n]) // only the first chunk can be rejected
	return n, err
}
