package identity

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"mime"
	"net/http"
	"net/netip"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// maxBody is the maximum size of a request's body, in bytes.
const maxBody = 32 << 10

// maxQuotedField is the maximum length, in bytes, of an unknown field name that an error quotes.
const maxQuotedField = 64

// call is a request that is being handled.
type call struct {
	w http.ResponseWriter
	r *http.Request
	// ctx is not canceled when the client disconnects, so that work that has begun is completed.
	ctx context.Context
	// source is the client's network address.
	source netip.Addr
	// traceID is the ID of the request in log lines.
	traceID string
	// caller is nil unless the route requires an access token.
	caller *caller
}

// ServeHTTP implements http.Handler.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }

// newHandler returns the HTTP handler. The handler rejects modifying requests that a browser sends from another site.
func (s *Service) newHandler() http.Handler {
	crossOrigin := http.NewCrossOriginProtection()
	crossOrigin.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.serveRoute(w, r, refusal(api.CrossOrigin()))
	}))
	return crossOrigin.Handler(s.withoutRepetitions(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.serveRoute(w, r, matchRoute(routes, r))
	})))
}

// matchRoute returns the route for a request. If no route matches, it returns a route that responds with an error.
// http.ServeMux is not used, because it writes errors as plain text and redirects paths that are not in canonical form.
func matchRoute(routes []route, r *http.Request) *route {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}

	for i := range routes {
		if rt := &routes[i]; rt.Method == method && matchPath(rt.Path, r) {
			return rt
		}
	}

	return refusal(noRoute(routes, r))
}

// refusal returns a route that responds with a problem.
func refusal(problem error) *route {
	return &route{Permission: api.Public, handle: func(*Service, *call) error { return problem }}
}

// serveRoute runs a route's handler and turns errors and panics into problem responses (RFC 9457).
func (s *Service) serveRoute(w http.ResponseWriter, r *http.Request, matched *route) {
	traceID := api.TraceOf(r.Header).TraceID
	header := w.Header()
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Cache-Control", "no-store")
	header.Set("Cqrs-Trace-Id", traceID)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), s.cfg.Timeout)
	defer cancel()
	c := &call{w: w, r: r, ctx: ctx, source: s.cfg.Proxies.SourceOf(r), traceID: traceID}
	err := s.authorizeAndHandle(c, matched)
	if err == nil {
		return
	}

	problem := problemOf(err)
	if problem.Status >= http.StatusInternalServerError {
		level := slog.LevelWarn
		if problem.Code == "internal" {
			level = slog.LevelError
		}

		s.cfg.Logger.LogAttrs(ctx, level, "request failed", slog.String("method", r.Method),
			slog.String("path", r.URL.Path), slog.String("code", problem.Code),
			slog.String("traceId", traceID), slog.Any("error", err))
	}

	problem.Write(w, r, traceID)
}

// authorizeAndHandle checks that the caller may use the route, and then runs the route's handler. It returns a panic as
// an error.
func (s *Service) authorizeAndHandle(c *call, matched *route) (err error) {
	defer func() {
		if recovered := recover(); recovered != nil {
			if err, ok := recovered.(error); ok && errors.Is(err, http.ErrAbortHandler) {
				panic(recovered)
			}

			s.cfg.Logger.Error("request panicked", "method", c.r.Method, "path", c.r.URL.Path, "panic", recovered,
				"stack", string(debug.Stack()))
			err = errors.New("panicked")
		}
	}()
	switch matched.Permission {
	case api.Public:
	case api.ByHandler:
		if err := s.authorizeRead(c); err != nil {
			return err
		}
	default:
		if c.caller, err = s.authenticate(c.ctx, c.r); err != nil {
			return err
		}

		c.ctx = accountdb.WithActor(c.ctx, c.caller.User)
		roles := s.effectiveRoles(c.caller.user, c.caller.session.GetMethods())
		if role := matched.Permission.Role(); role != "" && !slices.Contains(roles, role) {
			s.cfg.Logger.Warn("denied", "user", c.caller.User, "session", c.caller.Session, "method", c.r.Method,
				"path", c.r.URL.Path)
			return permissionDenied()
		}
	}

	return matched.handle(s, c)
}

// noRoute returns the error for a request that matches no route: 405 if the path supports other methods, and 404
// otherwise.
func noRoute(routes []route, r *http.Request) error {
	var allowed []string
	for _, rt := range routes {
		if matchPath(rt.Path, r) {
			allowed = append(allowed, rt.Method)
		}
	}

	switch {
	// Unlike other aggregates, users have no generic command and query routes.
	case len(allowed) == 0 && strings.HasPrefix(r.URL.Path, "/v1/users/"):
		return api.NewProblem(api.CodeUnknownAggregate,
			"There is no aggregate type \"users\" that accepts commands or queries.")
	case len(allowed) == 0:
		return api.NewProblem(api.CodeNotFound, "There is no such path; see /docs.")
	}

	slices.Sort(allowed)
	allow := strings.Join(allowed, ", ")
	return api.NewProblem(api.CodeMethod,
		"The path supports "+allow+".").With("Allow", allow)
}

// matchPath reports whether the request path matches the pattern. If so, it sets the path values of the pattern's
// wildcards, such as {id}.
func matchPath(pattern string, r *http.Request) bool {
	patternSegments := strings.Split(pattern, "/")
	pathSegments := strings.Split(r.URL.Path, "/")
	if !slices.EqualFunc(patternSegments, pathSegments, matchSegment) {
		return false
	}

	for i, segment := range patternSegments {
		if isWildcard(segment) {
			r.SetPathValue(strings.Trim(segment, "{}"), pathSegments[i])
		}
	}

	return true
}

func matchSegment(pattern, segment string) bool {
	return pattern == segment || (isWildcard(pattern) && segment != "")
}

func isWildcard(segment string) bool { return strings.HasPrefix(segment, "{") }

// readJSON decodes the body: one JSON object without unknown fields.
func (c *call) readJSON(into any) error { return c.readJSONUpTo(maxBody, into) }

// readJSONUpTo is like readJSON, for a body of at most maxBytes.
func (c *call) readJSONUpTo(maxBytes int64, into any) error {
	mediaType, _, err := mime.ParseMediaType(c.r.Header.Get("Content-Type"))
	if err != nil || mediaType != "application/json" {
		return api.NewProblem(api.CodeMediaType,
			"The body must be application/json.")
	}

	body, err := io.ReadAll(http.MaxBytesReader(c.w, c.r.Body, maxBytes))
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &tooLarge):
		return api.NewProblem(api.CodeTooLarge,
			fmt.Sprintf("The body is larger than %d bytes.", maxBytes))
	case err != nil:
		return api.NewProblem(api.CodeMalformed, "The body cannot be read.")
	}

	switch err := strictjson.Decode(body, into); {
	case errors.Is(err, strictjson.ErrTrailingData):
		return api.NewProblem(api.CodeMalformed, "The body contains more than one JSON value.")
	case err != nil:
		return decodeProblem(err, into)
	}

	return nil
}

// decodeProblem describes why a body could not be decoded into a form. The only text that it quotes from the body is a
// field name.
func decodeProblem(err error, into any) *api.Problem {
	if duplicate, ok := errors.AsType[*strictjson.DuplicateError](err); ok {
		return api.NewProblem(api.CodeMalformed, "The body has a field twice.", event.FieldError{
			Field:   duplicate.Key,
			Message: "it may be given only once",
		})
	}

	if _, name, ok := strings.Cut(err.Error(), "unknown field "); ok {
		return api.NewProblem(api.CodeMalformed, "The body has an unknown field.", event.FieldError{
			Field:   bounded.Bytes(strings.Trim(name, `"`), maxQuotedField),
			Message: "there is no such field; there are " + strings.Join(jsonFieldNames(into), ", "),
		})
	}

	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && typeErr.Field != "" {
		return api.NewProblem(api.CodeMalformed, "A field has a value of the wrong type.", event.FieldError{
			Field:   typeErr.Field,
			Message: "must be " + describeJSONType(typeErr.Type),
		})
	}

	return api.NewProblem(api.CodeMalformed, "The body is not a JSON object.")
}

// jsonFieldNames returns the JSON names of a form's fields.
func jsonFieldNames(form any) (names []string) {
	t := reflect.TypeOf(form).Elem()
	for field := range t.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		names = append(names, cmp.Or(name, strings.ToLower(field.Name)))
	}

	return names
}

// describeJSONType describes the JSON values that decode into t.
func describeJSONType(t reflect.Type) string {
	switch t.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice:
		return "a list of strings"
	}

	return "an object"
}

// writeJSON writes a JSON response.
func (c *call) writeJSON(status int, body any) error {
	b, err := json.Marshal(body)
	if err != nil {
		return err
	}

	c.w.Header().Set("Content-Type", "application/json")
	c.w.WriteHeader(status)
	_, _ = c.w.Write(append(b, '\n')) // This fails only if the client has disconnected.
	return nil
}

// writeNoContent writes a 204 response.
func (c *call) writeNoContent() error {
	c.w.WriteHeader(http.StatusNoContent)
	return nil
}

// writeAccepted writes a 202 response, which reveals nothing about the result of the request.
func (c *call) writeAccepted() error {
	return c.writeJSON(http.StatusAccepted, Nothing{})
}

// jwks handles GET /.well-known/jwks.json. It responds with the public keys that verify access tokens.
func (s *Service) jwks(c *call) error {
	doc, err := s.cfg.Keys().JWKS()
	if err != nil {
		return err
	}

	h := c.w.Header()
	h.Set("Content-Type", "application/jwk-set+json")
	h.Set("Cache-Control", "public, max-age=60")
	token.Prove(h, c.r, s.cfg.ProofKeys, doc)
	_, _ = c.w.Write(doc) // This fails only if the client has disconnected.
	return nil
}
