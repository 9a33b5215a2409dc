package proxy

import (
	"io"
	"net/http"
)

// lineLimit returns a function that counts the lines of a batch against the route's limits, as if each line were a
// request. The first line has already been counted as the request itself.
//
// The function is first called with the beginning of the body, before the request is forwarded. Only that call can
// reject the batch. Later calls receive the rest while the backend reads it. A batch may exceed the limit, so that a
// batch of any size can succeed. The next request then has to wait.
func (g *Gateway) lineLimit(c *call, w http.ResponseWriter) func(text []byte) error {
	if !c.route.Batch || g.cfg.Limiter == nil {
		return func([]byte) error { return nil }
	}

	lines := lineCounter{}
	h := w.Header()
	first := true
	return func(text []byte) error {
		into := h
		mayReject := first
		// Later calls must not write to the real header, because the response may have begun.
		h = http.Header{}
		first = false
		n := lines.count(text)
		if n == 0 {
			return nil
		}

		into.Del("RateLimit")
		into.Del("RateLimit-Policy")
		for i := range c.route.Limits {
			if err := g.take(c, &c.route.Limits[i], into, n); err != nil && mayReject {
				return err
			}
		}

		return nil
	}
}

// lineCounter counts lines that are not blank, in a text that comes in parts.
type lineCounter struct{ inLine, seenLine bool }

// count returns how many lines begin in text, without the very first one.
func (l *lineCounter) count(text []byte) (n int) {
	for _, b := range text {
		switch {
		case b == '\n':
			l.inLine = false
		case !l.inLine && b != ' ' && b != '\t' && b != '\r':
			if l.seenLine {
				n++
			}

			l.inLine, l.seenLine = true, true
		}
	}

	return n
}

// countedReader counts the lines that it reads. It reads the rest of a body whose beginning was admitted, so it passes
// everything on.
type countedReader struct {
	io.Reader
	count func([]byte) error
}

func (r countedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	_ = r.count(p[:n]) // only the first chunk can be rejected
	return n, err
}
