package proxy

import (
	"io"
	"net/http"
)

// lineLimit returns what counts the lines of a batch against the limits of its route, as if each were a request. The
// first line is the request itself, which has been counted. It is called with the beginning of the body before the
// request is forwarded, which can refuse the batch, and with the rest while the backend reads it. A batch may exceed
// the limit, so that it gets through however large it is; the next request then has to wait.
func (g *Gateway) lineLimit(c *call, w http.ResponseWriter) func(text []byte) error {
	if !c.route.Batch || g.cfg.Limiter == nil {
		return func([]byte) error { return nil }
	}

	lines := lineCounter{}
	h := w.Header()
	first := true
	return func(text []byte) error {
		into, refuse := h, first
		h, first = http.Header{}, false // the answer may have begun when the rest is read
		n := lines.count(text)
		if n == 0 {
			return nil
		}

		into.Del("RateLimit")
		into.Del("RateLimit-Policy")
		for i := range c.route.Limits {
			if err := g.take(c, &c.route.Limits[i], into, n); err != nil && refuse {
				return err
			}
		}

		return nil
	}
}

// lineCounter counts lines that are not blank, in a text that comes in parts.
type lineCounter struct{ within, any bool }

// count returns how many lines begin in text, without the very first one.
func (l *lineCounter) count(text []byte) (n int) {
	for _, b := range text {
		switch {
		case b == '\n':
			l.within = false
		case !l.within && b != ' ' && b != '\t' && b != '\r':
			if l.any {
				n++
			}

			l.within, l.any = true, true
		}
	}

	return n
}

// countedReader counts what it reads. It is the rest of a body whose beginning was not refused, so it passes everything
// on.
type countedReader struct {
	io.Reader
	count func([]byte) error
}

func (r countedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	_ = r.count(p[:n]) // which refuses nothing more
	return n, err
}
