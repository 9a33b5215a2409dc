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

	"github.com/cqrsflow/cqrsflow/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/http/trace"
)

// maxBody is the maximum size of a request's body, in bytes.
const maxBody = 32 << 10

// call is a request that is being handled.
type call struct {
	w http.ResponseWriter
	r *http.Request
	// ctx continues when the client goes away, so that what has begun is completed.
	ctx    context.Context
	source netip.Addr
	// traceID is the ID of the request in log lines.
	traceID string
	// caller is set on private routes.
	caller *caller
}

type route struct {
	method, path string
	handle       func(*call) error
	// private routes need an access token and, unless role is empty, that role.
	private bool
	role    string
	// readsUsers routes show users to whoever may see them.
	readsUsers bool
}

func (s *Service) routeTable() []route {
	const get, post, del = http.MethodGet, http.MethodPost, http.MethodDelete
	return []route{
		{method: post, path: "/v1/auth/register", handle: s.register},
		{method: post, path: "/v1/auth/confirm", handle: s.confirm},
		{method: post, path: "/v1/auth/login", handle: s.login},
		{method: post, path: "/v1/auth/refresh", handle: s.refresh},
		{method: post, path: "/v1/auth/logout", handle: s.logout, private: true},
		{method: get, path: "/v1/auth/sessions", handle: s.listSessions, private: true},
		{method: del, path: "/v1/auth/sessions", handle: s.endOtherSessions, private: true},
		{method: del, path: "/v1/auth/sessions/{id}", handle: s.endSession, private: true},
		{method: post, path: "/v1/auth/email/confirm", handle: s.confirmAddress, private: true},
		{method: get, path: "/v1/me", handle: s.me, private: true},
		{method: del, path: "/v1/me", handle: s.forgetMe, private: true},
		{method: post, path: "/v1/me/name", handle: s.changeName, private: true},
		{method: post, path: "/v1/me/email", handle: s.requestAddress, private: true},
		{method: post, path: "/v1/auth/mfa", handle: s.mfa},
		{method: post, path: "/v1/auth/mfa/totp", handle: s.enrolTotp, private: true},
		{method: post, path: "/v1/auth/mfa/totp/activate", handle: s.activateTotp, private: true},
		{method: del, path: "/v1/auth/mfa/totp", handle: s.removeTotp, private: true},
		{method: post, path: "/v1/auth/mfa/recovery-codes", handle: s.replaceRecoveryCodes, private: true},
		{method: post, path: "/v1/auth/password", handle: s.changePassword, private: true},
		{method: post, path: "/v1/auth/password/reset", handle: s.requestReset},
		{method: post, path: "/v1/auth/password/reset/confirm", handle: s.confirmReset},
		{method: get, path: "/.well-known/jwks.json", handle: s.jwks},
		{method: get, path: "/v1/users", handle: s.listUsers, readsUsers: true},
		{method: get, path: "/v1/users/{id}", handle: s.getUser, readsUsers: true},
		{method: post, path: "/v1/users/{id}/roles", handle: s.setRoles, private: true, role: roleAdmin},
		{method: post, path: "/v1/users/{id}/lock", handle: s.lockUser, private: true, role: roleAdmin},
		{method: post, path: "/v1/users/{id}/unlock", handle: s.unlockUser, private: true, role: roleAdmin},
		{method: post, path: "/v1/users/{id}/forget", handle: s.forgetUser, private: true, role: roleAdmin},
	}
}

// ServeHTTP answers a request.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }

// newHandler returns the handler. It refuses changes that a browser sends from another site.
func (s *Service) newHandler() http.Handler {
	sites := http.NewCrossOriginProtection()
	sites.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.serveRoute(w, r, &route{handle: func(*call) error {
			return httpproblem.CrossOrigin()
		}})
	}))
	return sites.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.serveRoute(w, r, matchRoute(s.routes, r))
	}))
}

// matchRoute returns the route of a request, or one that answers that there is none. http.ServeMux is not used, because
// it answers errors in plain text and redirects paths that are not in canonical form.
func matchRoute(routes []route, r *http.Request) *route {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}

	for i := range routes {
		if rt := &routes[i]; rt.method == method && matchPath(rt.path, r) {
			return rt
		}
	}

	return &route{handle: func(c *call) error { return noRoute(routes, c) }}
}

// serveRoute runs a route's handler and turns errors and panics into problems.
func (s *Service) serveRoute(w http.ResponseWriter, r *http.Request, rt *route) {
	id := trace.Of(r.Header).TraceID
	h := w.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	h.Set("Cqrs-Trace-Id", id)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), s.cfg.Timeout)
	defer cancel()
	c := &call{w: w, r: r, ctx: ctx, source: s.cfg.Proxies.SourceOf(r), traceID: id}
	err := s.authorizeAndHandle(c, rt)
	if err == nil {
		return
	}

	p := problemOf(err)
	if p.Status >= http.StatusInternalServerError {
		level := slog.LevelWarn
		if p.Code == "internal" {
			level = slog.LevelError
		}

		s.cfg.Logger.LogAttrs(ctx, level, "request failed", slog.String("method", r.Method),
			slog.String("path", r.URL.Path), slog.String("code", p.Code),
			slog.String("traceId", id), slog.Any("error", err))
	}

	p.Write(w, r, id)
}

func (s *Service) authorizeAndHandle(c *call, rt *route) (err error) {
	defer func() {
		if p := recover(); p != nil {
			if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
				panic(p)
			}

			s.cfg.Logger.Error("request panicked", "method", c.r.Method, "path", c.r.URL.Path, "panic", p,
				"stack", string(debug.Stack()))
			err = errors.New("panicked")
		}
	}()
	if rt.private {
		if c.caller, err = s.authenticate(c.ctx, c.r); err != nil {
			return err
		}

		c.ctx = accountdb.WithActor(c.ctx, c.caller.User)
		if rt.role != "" && !slices.Contains(s.effectiveRoles(c.caller.user, c.caller.session.GetMethods()), rt.role) {
			s.cfg.Logger.Warn("denied", "user", c.caller.User, "session", c.caller.Session, "method", c.r.Method,
				"path", c.r.URL.Path)
			return permissionDenied()
		}
	}

	if rt.readsUsers {
		if err := s.authorizeRead(c); err != nil {
			return err
		}
	}

	return rt.handle(c)
}

func noRoute(routes []route, c *call) error {
	var allowed []string
	for _, rt := range routes {
		if matchPath(rt.path, c.r) {
			allowed = append(allowed, rt.method)
		}
	}

	switch {
	// the streams of users are not available like others
	case len(allowed) == 0 && strings.HasPrefix(c.r.URL.Path, "/v1/users/"):
		return newProblem(http.StatusNotFound, "unknown_aggregate", "Unknown aggregate",
			"There is no aggregate type \"users\" that accepts commands or queries.")
	case len(allowed) == 0:
		return httpproblem.NotFound("There is no such path; see /docs.")
	}

	slices.Sort(allowed)
	allow := strings.Join(allowed, ", ")
	return newProblem(http.StatusMethodNotAllowed, "method_not_allowed", "Method not allowed",
		"The path supports "+allow+".").With("Allow", allow)
}

// matchPath reports whether the path matches the pattern, and sets the values of names in braces.
func matchPath(pattern string, r *http.Request) bool {
	want := strings.Split(pattern, "/")
	have := strings.Split(r.URL.Path, "/")
	same := slices.EqualFunc(want, have, func(w, h string) bool {
		return w == h || strings.HasPrefix(w, "{") && h != ""
	})
	for i := range want {
		if same && strings.HasPrefix(want[i], "{") {
			r.SetPathValue(strings.Trim(want[i], "{}"), have[i])
		}
	}

	return same
}

// readJSON decodes the body: one JSON object without unknown fields.
func (c *call) readJSON(into any) error {
	if t, _, err := mime.ParseMediaType(c.r.Header.Get("Content-Type")); err != nil || t != "application/json" {
		return newProblem(http.StatusUnsupportedMediaType, "unsupported_media_type", "Unsupported media type",
			"The body must be application/json.")
	}

	body, err := io.ReadAll(http.MaxBytesReader(c.w, c.r.Body, maxBody))
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return newProblem(http.StatusRequestEntityTooLarge, "request_too_large", "Request too large",
			fmt.Sprintf("The body is larger than %d bytes.", maxBody))
	case err != nil:
		return httpproblem.Malformed("The body cannot be read.")
	}

	switch err := strictjson.Decode(body, into); {
	case errors.Is(err, strictjson.ErrMore):
		return httpproblem.Malformed("The body contains more than one JSON value.")
	case err != nil:
		return decodeProblem(err, into)
	}

	return nil
}

// decodeProblem describes why a body could not be decoded into a form. It quotes nothing from the body but the name of
// a field.
func decodeProblem(err error, into any) *problem {
	if twice, ok := errors.AsType[*strictjson.DuplicateError](err); ok {
		return httpproblem.Malformed("The body has a field twice.", event.FieldError{
			Field:   twice.Key,
			Message: "it may be given only once",
		})
	}

	var typ *json.UnmarshalTypeError
	if _, name, ok := strings.Cut(err.Error(), "unknown field "); ok {
		field := strings.Trim(name, `"`)
		if len(field) > 64 {
			field = field[:64]
		}

		field = strings.ToValidUTF8(field, "")
		return httpproblem.Malformed("The body has an unknown field.", event.FieldError{
			Field:   field,
			Message: "there is no such field; there are " + strings.Join(jsonFieldNames(into), ", "),
		})
	}

	if errors.As(err, &typ) && typ.Field != "" {
		return httpproblem.Malformed("A field has a value of the wrong type.", event.FieldError{
			Field:   typ.Field,
			Message: "must be " + describeJSONType(typ.Type),
		})
	}

	return httpproblem.Malformed("The body is not a JSON object.")
}

// jsonFieldNames returns the JSON names of a form's fields.
func jsonFieldNames(form any) (names []string) {
	t := reflect.TypeOf(form).Elem()
	for i := range t.NumField() {
		name, _, _ := strings.Cut(t.Field(i).Tag.Get("json"), ",")
		names = append(names, cmp.Or(name, strings.ToLower(t.Field(i).Name)))
	}

	return names
}

// describeJSONType returns the name of a type in terms of JSON.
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

// writeJSON answers with JSON.
func (c *call) writeJSON(status int, body any) error {
	b, err := json.Marshal(body)
	if err != nil {
		return err
	}

	c.w.Header().Set("Content-Type", "application/json")
	c.w.WriteHeader(status)
	_, _ = c.w.Write(append(b, '\n')) // fails if the caller has gone
	return nil
}

// writeNoContent answers without a body.
func (c *call) writeNoContent() error {
	c.w.WriteHeader(http.StatusNoContent)
	return nil
}

// writeAccepted answers that the request was accepted, and reveals nothing else.
func (c *call) writeAccepted() error {
	return c.writeJSON(http.StatusAccepted, Nothing{})
}

func (s *Service) jwks(c *call) error {
	doc, err := s.cfg.Keys().JWKS()
	if err != nil {
		return err
	}

	h := c.w.Header()
	h.Set("Content-Type", "application/jwk-set+json")
	h.Set("Cache-Control", "public, max-age=60")
	_, _ = c.w.Write(doc) // fails if the caller has gone
	return nil
}
