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
	header := out.Header()
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Cqrs-Trace-Id", c.Trace.TraceID)
	if c.Trace.RequestID != "" {
		header.Set("X-Request-Id", c.Trace.RequestID)
	}

	var failure error
	defer func() {
		if recovered := recover(); recovered != nil {
			if err, ok := recovered.(error); ok && errors.Is(err, http.ErrAbortHandler) {
				panic(recovered)
			}

			failure = s.handlePanic(c, out, recovered)
		}

		trace.End(c.span, r.Method, c.pattern, out.status)
		s.logAccess(c, out, start, failure)
	}()
	defer func() {
		if c.ReleaseMemory != nil {
			c.ReleaseMemory()
		}
	}()
	failure = s.serve(c)
	if failure != nil && c.anonymous {
		failure = s.requireLogin(failure)
	}
	if failure != nil {
		s.writeProblem(c, out, failure)
	}
}

func (s *Server) serve(c *Call) error {
	route, segments, err := s.find(c.Request.Method, c.Request.URL.EscapedPath())
	if err != nil {
		return err
	}

	c.pattern = route.Path
	unauthenticated := c.Request
	if !route.Open {
		if err := s.authenticate(c, route); err != nil {
			return err
		}

		if err := s.enterTenant(c); err != nil {
			return err
		}
	}

	if err := s.Bind(c, route, segments); err != nil {
		return err
	}
	if sse.Requested(c.Request) {
		return s.serveLive(c, route, segments, unauthenticated)
	}

	return route.Handle(c)
}

// Report returns the problem for err, and logs it if it is a server error (5xx).
func (s *Server) Report(c *Call, err error) Problem {
	problem := *ProblemOf(err)
	if problem.Status >= http.StatusInternalServerError && c.Request.Context().Err() == nil {
		level := slog.LevelWarn
		if problem.Code == CodeInternal {
			level = slog.LevelError
		}

		s.cfg.Logger.LogAttrs(c.Request.Context(), level, "request failed",
			slog.String("method", c.Request.Method), slog.String("path", c.Request.URL.Path),
			slog.String("code", problem.Code), slog.String("traceId", c.Trace.TraceID), slog.Any("error", err))
	}

	problem.TraceID = c.Trace.TraceID
	problem.Instance = c.Request.URL.EscapedPath()
	return problem
}

// writeProblem responds with the problem for err.
func (s *Server) writeProblem(c *Call, out *recorder, err error) {
	problem := s.Report(c, err)
	if out.status != 0 {
		// The response has already begun, so only a broken connection can show that it is incomplete.
		panic(http.ErrAbortHandler)
	}

	header := out.Header()
	for name, values := range problem.header {
		header[name] = values
	}

	header.Set("Content-Type", "application/problem+json")
	header.Set("Cache-Control", "no-store")
	body, err := json.Marshal(&problem)
	if err != nil {
		s.cfg.Logger.Error("problem cannot be encoded", "error", err, "traceId", c.Trace.TraceID)
		body = []byte(`{"type":"/docs#problem-internal","title":"Internal error","status":500,"code":"internal"}`)
		problem.Status = http.StatusInternalServerError
	}

	out.WriteHeader(problem.Status)
	_, _ = out.Write(append(body, '\n')) // fails only if the caller has disconnected
}

func (s *Server) handlePanic(c *Call, out *recorder, recovered any) error {
	s.cfg.Logger.Error("request panicked", "method", c.Request.Method, "path", c.Request.URL.Path,
		"traceId", c.Trace.TraceID, "panic", recovered, "stack", string(debug.Stack()))
	err := NewProblem(CodeInternal, "Something went wrong in the server.")
	s.writeProblem(c, out, err)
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

	if err != nil {
		code := "canceled" // the caller has disconnected, or the server is stopping
		if ctx.Err() == nil {
			code = ProblemOf(err).Code
		}

		attrs = append(attrs, slog.String("code", code))
	}

	s.cfg.Logger.LogAttrs(ctx, slog.LevelDebug, "request", attrs...)
}

// recorder records the status and the size of a response.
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

// WriteJSON responds with a JSON body.
func (c *Call) WriteJSON(status int, body any) error {
	encoded, err := Encode(body)
	if err != nil {
		return err
	}

	header := c.Writer.Header()
	header.Set("Content-Type", "application/json")
	if header.Get("Cache-Control") == "" {
		header.Set("Cache-Control", "no-store")
	}

	c.Writer.WriteHeader(status)
	_, _ = c.Writer.Write(encoded) // fails only if the caller has disconnected
	return nil
}

// WriteTagged responds to a query with an entity tag, or with 304 if the caller already has that version. If etag is
// empty, a hash of the body is used.
func (c *Call) WriteTagged(etag string, body any) error {
	encoded, err := Encode(body)
	if err != nil {
		return err
	}

	if etag == "" {
		etag = hashTag(encoded)
	}

	header := c.Writer.Header()
	header.Set("ETag", etag)
	header.Set("Cache-Control", "private, no-cache") // may be stored, but must be revalidated
	if c.NoStore {
		header.Set("Cache-Control", "no-store")
	} else if notModified(c.Request.Header, etag) {
		c.Writer.WriteHeader(http.StatusNotModified)
		return nil
	}

	header.Set("Content-Type", "application/json")
	c.Writer.WriteHeader(http.StatusOK)
	_, _ = c.Writer.Write(encoded) // fails only if the caller has disconnected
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

// hashTag returns an entity tag that is derived from the body.
func hashTag(body []byte) string {
	sum := sha256.Sum256(body)
	return `"` + base64.RawURLEncoding.EncodeToString(sum[:16]) + `"`
}

// WriteStatic responds with a body that was built at startup, or with 304 if the caller already has that body.
func (c *Call) WriteStatic(contentType string, body []byte) error {
	h := c.Writer.Header()
	h.Set("ETag", hashTag(body))
	h.Set("Cache-Control", "no-cache")
	if notModified(c.Request.Header, h.Get("ETag")) {
		c.Writer.WriteHeader(http.StatusNotModified)
		return nil
	}

	h.Set("Content-Type", contentType)
	c.Writer.WriteHeader(http.StatusOK)
	_, _ = c.Writer.Write(body) // fails only if the caller has disconnected
	return nil
}
