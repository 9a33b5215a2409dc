package apicore

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/http/trace"
)

// ServeHTTP starts or continues a request's trace, calls the operation's handler, turns errors and panics into
// problems, and logs the request at debug level.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	start := time.Now()
	c := &Call{Conn: w, Trace: trace.Of(r.Header)}
	c.span = c.Trace.Begin(s.cfg.Tracer, r, "api")
	out := &recorder{ResponseWriter: w}
	c.Writer, c.Request = out, r
	h := out.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cqrs-Trace-Id", c.Trace.TraceID)
	if c.Trace.RequestID != "" {
		h.Set("X-Request-Id", c.Trace.RequestID)
	}

	var failed error
	defer func() {
		if p := recover(); p != nil {
			if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
				panic(p)
			}

			failed = s.panicked(c, out, p)
		}

		trace.End(c.span, r.Method, c.pattern, out.status)
		s.logAccess(c, out, start, failed)
	}()
	defer func() {
		if c.ReleaseMemory != nil {
			c.ReleaseMemory()
		}
	}()
	failed = s.serve(c)
	if failed != nil && c.anonymous {
		failed = s.askForLogin(failed)
	}
	if failed != nil {
		s.fail(c, out, failed)
	}
}

func (s *Server) serve(c *Call) error {
	rt, segments, err := s.find(c.Request.Method, c.Request.URL.EscapedPath())
	if err != nil {
		return err
	}

	c.pattern = rt.Path
	unauthenticated := c.Request
	if !rt.Open {
		if err := s.authenticated(c, rt); err != nil {
			return err
		}

		if err := s.enterTenant(c); err != nil {
			return err
		}
	}

	if err := s.Bind(c, rt, segments); err != nil {
		return err
	}
	if sse.Requested(c.Request) {
		return s.serveLive(c, rt, segments, unauthenticated)
	}

	return rt.Handle(c)
}

// Report returns the problem for err, and logs it if it is the server's.
func (s *Server) Report(c *Call, err error) Problem {
	p := *ProblemOf(err)
	if p.Status >= http.StatusInternalServerError && c.Request.Context().Err() == nil {
		level := slog.LevelWarn
		if p.Code == CodeInternal {
			level = slog.LevelError
		}

		s.cfg.Logger.LogAttrs(c.Request.Context(), level, "request failed",
			slog.String("method", c.Request.Method), slog.String("path", c.Request.URL.Path),
			slog.String("code", p.Code), slog.String("traceId", c.Trace.TraceID), slog.Any("error", err))
	}

	p.TraceID = c.Trace.TraceID
	p.Instance = c.Request.URL.EscapedPath()
	return p
}

// fail answers with the problem for err.
func (s *Server) fail(c *Call, out *recorder, err error) {
	p := s.Report(c, err)
	if out.status != 0 {
		panic(http.ErrAbortHandler) // the answer has begun: only a broken connection shows that it is incomplete
	}

	h := out.Header()
	for name, values := range p.header {
		h[name] = values
	}

	h.Set("Content-Type", "application/problem+json")
	h.Set("Cache-Control", "no-store")
	body, err := json.Marshal(&p)
	if err != nil {
		s.cfg.Logger.Error("problem cannot be encoded", "error", err, "traceId", c.Trace.TraceID)
		body = []byte(`{"type":"/docs#problem-internal","title":"Internal error","status":500,"code":"internal"}`)
		p.Status = http.StatusInternalServerError
	}

	out.WriteHeader(p.Status)
	_, _ = out.Write(append(body, '\n')) // fails only if the caller has gone
}

func (s *Server) panicked(c *Call, out *recorder, p any) error {
	s.cfg.Logger.Error("request panicked", "method", c.Request.Method, "path", c.Request.URL.Path,
		"traceId", c.Trace.TraceID,
		"panic", p, "stack", string(debug.Stack()))
	err := NewProblem(CodeInternal, "Something went wrong in the server.")
	s.fail(c, out, err)
	return err
}

func (s *Server) logAccess(c *Call, out *recorder, start time.Time, err error) {
	ctx := c.Request.Context()
	if !s.cfg.Logger.Enabled(ctx, slog.LevelDebug) {
		return
	}

	attrs := []slog.Attr{
		slog.String("method", c.Request.Method),
		slog.String("path", c.Request.URL.Path),
		slog.Int("status", out.status),
		slog.Int64("bytes", out.bytes),
		slog.Duration("took", time.Since(start)),
		slog.String("traceId", c.Trace.TraceID),
	}
	if c.Trace.RequestID != "" {
		attrs = append(attrs, slog.String("requestId", c.Trace.RequestID))
	}

	switch {
	case err == nil:
	case ctx.Err() != nil: // the caller has gone, or the server is stopping
		attrs = append(attrs, slog.String("code", "canceled"))
	default:
		attrs = append(attrs, slog.String("code", ProblemOf(err).Code))
	}

	s.cfg.Logger.LogAttrs(ctx, slog.LevelDebug, "request", attrs...)
}

// recorder remembers the status and the size of an answer.
type recorder struct {
	http.ResponseWriter
	status int
	bytes  int64
}

func (r *recorder) WriteHeader(status int) {
	if r.status == 0 {
		r.status = status
	}

	r.ResponseWriter.WriteHeader(status)
}

func (r *recorder) Write(b []byte) (int, error) {
	if r.status == 0 {
		r.status = http.StatusOK
	}

	n, err := r.ResponseWriter.Write(b)
	r.bytes += int64(n)
	return n, err
}

// Unwrap lets http.ResponseController reach the connection.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// WriteJSON answers with a body as JSON.
func (c *Call) WriteJSON(status int, body any) error {
	b, err := Encode(body)
	if err != nil {
		return err
	}

	h := c.Writer.Header()
	h.Set("Content-Type", "application/json")
	if h.Get("Cache-Control") == "" {
		h.Set("Cache-Control", "no-store")
	}

	c.Writer.WriteHeader(status)
	_, _ = c.Writer.Write(b) // fails only if the caller has gone
	return nil
}

// WriteTagged answers a query with an entity tag, or with 304 if the caller already has that version. An empty etag
// stands for a hash of the body.
func (c *Call) WriteTagged(etag string, body any) error {
	b, err := Encode(body)
	if err != nil {
		return err
	}

	if etag == "" {
		sum := sha256.Sum256(b)
		etag = `"` + base64.RawURLEncoding.EncodeToString(sum[:16]) + `"`
	}

	h := c.Writer.Header()
	h.Set("ETag", etag)
	h.Set("Cache-Control", "private, no-cache") // may be stored, but must be revalidated
	if c.NoStore {
		h.Set("Cache-Control", "no-store")
	} else if notModified(c.Request.Header, etag) {
		c.Writer.WriteHeader(http.StatusNotModified)
		return nil
	}

	h.Set("Content-Type", "application/json")
	c.Writer.WriteHeader(http.StatusOK)
	_, _ = c.Writer.Write(b) // fails only if the caller has gone
	return nil
}

// Encode returns a body as one line of JSON, without escaping HTML.
func Encode(body any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(body)
	return b.Bytes(), err
}

// WriteStatic answers with a body that was built at start.
func (c *Call) WriteStatic(contentType string, body []byte) error {
	sum := sha256.Sum256(body)
	h := c.Writer.Header()
	h.Set("ETag", `"`+base64.RawURLEncoding.EncodeToString(sum[:16])+`"`)
	h.Set("Cache-Control", "no-cache")
	if notModified(c.Request.Header, h.Get("ETag")) {
		c.Writer.WriteHeader(http.StatusNotModified)
		return nil
	}

	h.Set("Content-Type", contentType)
	c.Writer.WriteHeader(http.StatusOK)
	_, _ = c.Writer.Write(body) // fails only if the caller has gone
	return nil
}
