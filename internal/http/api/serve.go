package api

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// ServeHTTP starts or continues a request's trace, calls the operation's handler, turns errors and panics into
// problems, and logs the request at debug level.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	start := time.Now()
	call := &Call{Conn: w, Trace: TraceOf(r.Header), proxies: s.cfg.Proxies}
	call.span = call.Trace.Begin(s.cfg.Tracer, r, "api")
	out := &ResponseRecorder{ResponseWriter: w}
	call.Writer, call.Request = out, r
	header := out.Header()
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Cqrs-Trace-Id", call.Trace.TraceID)
	if call.Trace.RequestID != "" {
		header.Set("X-Request-Id", call.Trace.RequestID)
	}

	var failure error
	defer func() {
		if recovered := recover(); recovered != nil {
			if err, ok := recovered.(error); ok && errors.Is(err, http.ErrAbortHandler) {
				panic(recovered)
			}

			failure = s.handlePanic(call, out, recovered)
		}

		pattern := ""
		if call.route != nil {
			pattern = call.route.Path
		}

		EndSpan(call.span, r.Method, pattern, out.Status)
		s.logAccess(call, out, start, failure)
	}()
	defer func() {
		if call.ReleaseMemory != nil {
			call.ReleaseMemory()
		}
	}()
	failure = s.serve(call)
	if failure != nil && call.anonymous {
		failure = s.requireLogin(failure)
	}
	if failure != nil {
		s.writeProblem(call, out, failure)
	}
}

// serve finds the route, authenticates the caller, parses the URL and calls the route's handler.
func (s *Server) serve(call *Call) error {
	route, segments, err := s.find(call.Request.Method, call.Request.URL.EscapedPath())
	if err != nil {
		return err
	}

	call.route = route
	call.segments = segments
	unauthenticated := call.Request // a live query authenticates this request again while it is open
	if route.Permission != Public {
		if err := s.authenticate(call); err != nil {
			return err
		}

		if err := s.enterTenant(call); err != nil {
			return err
		}
	}

	if err := s.bind(call); err != nil {
		return err
	}

	call.Authenticated = principal.FromContext(call.Request.Context())
	if route.SelectsTenant {
		ctx, err := s.guard.EnterPublicTenant(call.Request.Context(), call.Origin(), call.selectedTenant)
		if err != nil {
			return err
		}

		call.Request = call.Request.WithContext(ctx)
	}

	if AcceptsEvents(call.Request) && route.Kind != Custom {
		return s.serveLive(call, &route.Endpoint, unauthenticated)
	}

	return route.Handle(call)
}

// Repeat serves a copy of a call again, as a run of its live query. It parses the request again, because a custom
// query may modify its parameters.
func (s *Server) Repeat(call *Call) error {
	if err := s.bind(call); err != nil {
		return err
	}

	return call.route.Handle(call)
}

// Report returns the problem for err, and logs it if it is a server error (5xx), or has exceeded a server's limit.
func (s *Server) Report(call *Call, err error) Problem {
	problem := *ProblemOf(err)
	hasServerFailed := problem.Status >= http.StatusInternalServerError || problem.Code == CodeQueryTooLarge
	_, isShed := errors.AsType[*transport.OverloadError](err) // A metric counts these, which can be thousands a second.
	if hasServerFailed && !isShed && call.Request.Context().Err() == nil {
		level := slog.LevelWarn
		if problem.Code == CodeInternal || problem.Code == CodeMisconfigured {
			level = slog.LevelError
		}

		s.cfg.Logger.LogAttrs(call.Request.Context(), level, "request failed",
			slog.String("method", call.Request.Method), slog.String("path", call.Request.URL.Path),
			slog.String("code", problem.Code), slog.String("traceId", call.Trace.TraceID), slog.Any("error", err))
	}

	problem.TraceID = call.Trace.TraceID
	problem.Instance = call.Request.URL.EscapedPath()
	return problem
}

// writeProblem responds with the problem for err.
func (s *Server) writeProblem(call *Call, out *ResponseRecorder, err error) {
	problem := s.Report(call, err)
	if out.Status != 0 {
		// The response has already begun, so only a broken connection can show that it is incomplete.
		panic(http.ErrAbortHandler)
	}

	problem.Write(out, call.Request, call.Trace.TraceID)
}

// handlePanic logs a panic with its stack, responds with an internal error, and returns that error.
func (s *Server) handlePanic(c *Call, out *ResponseRecorder, recovered any) error {
	s.cfg.Logger.Error("request panicked", "method", c.Request.Method, "path", c.Request.URL.Path,
		"traceId", c.Trace.TraceID, "panic", usercode.RedactPanic(recovered), "stack", string(debug.Stack()))
	err := InternalError()
	s.writeProblem(c, out, err)
	return err
}

// logAccess logs a finished request at debug level.
func (s *Server) logAccess(call *Call, out *ResponseRecorder, start time.Time, err error) {
	ctx := call.Request.Context()
	if !s.cfg.Logger.Enabled(ctx, slog.LevelDebug) {
		return
	}

	attrs := []slog.Attr{
		slog.String("method", call.Request.Method),
		slog.String("path", call.Request.URL.Path),
		slog.Int("status", out.Status),
		slog.Int64("bytes", out.Bytes),
		slog.Duration("took", time.Since(start)),
		slog.String("traceId", call.Trace.TraceID),
	}
	if call.Trace.RequestID != "" {
		attrs = append(attrs, slog.String("requestId", call.Trace.RequestID))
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

	return c.WriteEncoded(etag, encoded)
}

// WriteEncoded is like WriteTagged, for a body that already has the form of Encode.
func (c *Call) WriteEncoded(etag string, encoded []byte) error {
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
	if c.Live == nil { // Chunks would need one more system call.
		header.Set("Content-Length", strconv.Itoa(len(encoded)))
	}

	c.Writer.WriteHeader(http.StatusOK)
	_, _ = c.Writer.Write(encoded) // fails only if the caller has disconnected
	return nil
}

// Encode returns a body as one line of JSON, without escaping HTML.
func Encode(body any) ([]byte, error) {
	var buf bytes.Buffer
	encoder := json.NewEncoder(&buf)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(body)
	return buf.Bytes(), err
}

// hashTag returns an entity tag that is derived from the body. A tag is compared only with an earlier one of the same
// URL, so 64 bits are enough. A cryptographic hash would take a quarter of the time for a page.
func hashTag(body []byte) string {
	return `"` + base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint64(nil, xxhash.Sum64(body))) + `"`
}

// WriteStatic responds with a body that was built at startup, or with 304 if the caller already has that body.
func (c *Call) WriteStatic(contentType string, body []byte) error {
	header := c.Writer.Header()
	header.Set("ETag", hashTag(body))
	header.Set("Cache-Control", "no-cache")
	if notModified(c.Request.Header, header.Get("ETag")) {
		c.Writer.WriteHeader(http.StatusNotModified)
		return nil
	}

	header.Set("Content-Type", contentType)
	c.Writer.WriteHeader(http.StatusOK)
	_, _ = c.Writer.Write(body) // fails only if the caller has disconnected
	return nil
}
