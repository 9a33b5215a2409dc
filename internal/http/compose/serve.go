package compose

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// maxPartBytes is the maximum size of a part's response.
const maxPartBytes = 4 << 20

// result is the response or the problem of a part. Its fields may be read after done is closed.
type result struct {
	done    chan struct{}
	body    []byte
	problem *api.Problem
	header  http.Header
}

// partKey is the context key that marks the requests of parts.
type partKey struct{}

// Serve responds to a request whose path matches the route. The route must have passed Check. Serve sends the request
// of each part to the next handler. A part that refers to other parts waits until they have finished. If a required
// part fails, Serve writes nothing and returns that part's problem.
func (r Route) Serve(w http.ResponseWriter, req *http.Request, next http.Handler) *api.Problem {
	if req.Context().Value(partKey{}) != nil {
		return api.InternalError().Because(
			fmt.Errorf("the composite route %s is a part of another one, or of itself", r.Path))
	}

	if problem := r.checkQuery(req.URL.RawQuery); problem != nil {
		return problem
	}

	ctx, cancel := context.WithCancel(context.WithValue(req.Context(), partKey{}, true))
	defer cancel()
	results := make(map[string]*result, len(r.Parts))
	for _, part := range r.Parts {
		results[part.Name] = &result{done: make(chan struct{})}
	}

	finished := make(chan Part, len(r.Parts))
	for _, part := range r.Parts {
		go func() {
			r.fetch(ctx, part, req, next, results)
			close(results[part.Name].done)
			finished <- part
		}()
	}

	for range r.Parts {
		part := <-finished
		if !part.Optional && results[part.Name].problem != nil {
			return results[part.Name].problem
		}
	}

	r.write(w, results)
	return nil
}

// write responds with a JSON object that has one member for each part, in the order of the parts.
func (r Route) write(w http.ResponseWriter, results map[string]*result) {
	out := bytes.NewBufferString("{")
	problems := map[string]*api.Problem{}
	for i, part := range r.Parts {
		res := results[part.Name]
		if res.problem != nil {
			problems[part.Name] = res.problem
		} else if stale := res.header.Get("Cqrs-Stale"); stale != "" {
			w.Header().Set("Cqrs-Stale", stale)
		}

		if i > 0 {
			out.WriteByte(',')
		}

		body := res.body
		if res.problem != nil || len(body) == 0 {
			body = []byte("null")
		}

		fmt.Fprintf(out, "%q:%s", part.Name, body)
	}

	if len(problems) > 0 {
		text, _ := json.Marshal(problems) // cannot fail: problems contain only strings and numbers
		fmt.Fprintf(out, ",%q:%s", errorsMember, text)
	}

	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(append(out.Bytes(), "}\n"...)) // fails only if the client has disconnected
}

// fetch sets the result of a part. It returns at the part's timeout, even if the next handler is still running.
func (r Route) fetch(
	ctx context.Context,
	part Part,
	req *http.Request,
	next http.Handler,
	results map[string]*result,
) {
	res := results[part.Name]
	// The shorter of the two timeouts applies. 0 means no timeout.
	timeout := min(cmp.Or(r.Timeout, part.Timeout), cmp.Or(part.Timeout, r.Timeout))
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}

	target, problem := r.target(ctx, part, req.URL, results)
	res.problem = problem
	if problem != nil {
		return
	}

	partRequest := req.Clone(ctx)
	partRequest.Method = http.MethodGet
	partRequest.URL = target
	partRequest.RequestURI = target.RequestURI()
	partRequest.Body = http.NoBody
	partRequest.ContentLength = 0
	for _, name := range []string{
		"Accept-Encoding", "If-None-Match", "If-Match", "If-Modified-Since",
		"If-Unmodified-Since", "If-Range", "Range",
	} {
		partRequest.Header.Del(name) // these headers apply to the composed response
	}

	partRequest.Header.Set("Accept", "application/json")
	response := &recorder{}
	served := make(chan struct{})
	go func() {
		defer close(served)
		defer func() {
			if recover() != nil { // a reverse proxy aborts a response by panicking
				response.incomplete = true
			}
		}()
		next.ServeHTTP(response, partRequest)
	}()
	select {
	case <-served:
		res.body = response.text()
		res.header = response.Header()
		res.problem = response.problem(part)
	case <-ctx.Done():
		res.problem = timeoutProblem(part)
	}

	if res.problem != nil && ctx.Err() != nil {
		res.problem = timeoutProblem(part)
	}
}

func timeoutProblem(p Part) *api.Problem {
	return api.NewProblem(api.CodeTimeout,
		"The part "+p.Name+" did not respond in time.")
}

// target returns a part's URL with values in place of its placeholders. The values are escaped, so that no value can
// change which route is requested or add parameters.
func (r Route) target(
	ctx context.Context,
	part Part,
	requestURL *url.URL,
	results map[string]*result,
) (*url.URL, *api.Problem) {
	var problem *api.Problem // the first failure

	// fill replaces the placeholders in text. A value is unusable if it is empty or consists only of unusableChars.
	fill := func(text, unusableChars string, escape func(string) string) string {
		return placeholder.ReplaceAllStringFunc(text, func(reference string) string {
			value, failure := r.value(ctx, part, reference, requestURL, results)
			if failure == nil && strings.Trim(value, unusableChars) == "" {
				failure = api.NewProblem(api.CodeNotFound,
					"The part "+part.Name+" needs "+reference+", which has no usable value.")
			}

			if problem == nil {
				problem = failure
			}

			return escape(value)
		})
	}

	rest, passed := part.split()
	path, query, _ := strings.Cut(rest, "?")
	path = fill(path, ".", url.PathEscape) // ".." would lead to another path
	query = fill(query, "", url.QueryEscape)
	if problem != nil {
		return nil, problem
	}

	target, err := url.ParseRequestURI(path)
	if err != nil {
		return nil, api.InternalError().Because(err)
	}

	target.RawQuery = appendPassed(query, passed, requestURL.Query())
	return target, nil
}

// value returns the value of a placeholder, which is a variable of the route's path or a field in the response of
// another part.
func (r Route) value(
	ctx context.Context,
	part Part,
	reference string,
	requestURL *url.URL,
	results map[string]*result,
) (string, *api.Problem) {
	name, field, refersToPart := strings.Cut(strings.Trim(reference, "{}"), ".")
	if !refersToPart {
		// The request matched the route, so its path has this segment, and the segment is escaped correctly.
		index := slices.Index(strings.Split(r.Path, "/"), reference)
		segments := strings.Split(requestURL.EscapedPath(), "/")
		value, _ := url.PathUnescape(segments[index])
		return value, nil
	}

	source := results[name]
	select {
	case <-source.done:
	case <-ctx.Done():
		return "", timeoutProblem(part)
	}

	if source.problem != nil {
		return "", source.problem
	}

	path := strings.Split(field, ".")
	for i := range path {
		path[i] = gjson.Escape(path[i]) // characters such as @ and * are operators in gjson
	}

	value := gjson.GetBytes(source.body, strings.Join(path, "."))
	if value.Type == gjson.JSON { // an object or an array cannot be part of a URL
		return "", nil
	}

	return value.String(), nil
}

// recorder keeps the response of a part.
type recorder struct {
	api.ResponseBuffer
	// incomplete is set if the response was aborted or is too large.
	incomplete bool
}

var errTooLarge = errors.New("the response of a part is too large")

func (w *recorder) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	w.incomplete = w.incomplete || w.Body.Len()+len(b) > maxPartBytes
	if w.incomplete {
		return 0, errTooLarge
	}

	return w.Body.Write(b)
}

// text returns the body without surrounding white space.
func (w *recorder) text() []byte { return bytes.TrimSpace(w.Body.Bytes()) }

// problem returns the problem that the response represents, or nil if the response is JSON or empty.
func (w *recorder) problem(p Part) *api.Problem {
	unusable := func(reason string) *api.Problem {
		return api.NewProblem(api.CodeBadGateway,
			"The response of the part "+p.Name+" "+reason+".")
	}

	switch text := w.text(); {
	case w.incomplete:
		return unusable("is incomplete or too large")
	case w.Status >= http.StatusBadRequest:
		return w.decodeProblem()
	case w.Status >= http.StatusMultipleChoices:
		return unusable("is a redirect")
	case len(text) > 0 && !json.Valid(text):
		return unusable("is not JSON")
	}

	return nil
}

// decodeProblem converts an error response to a problem.
func (w *recorder) decodeProblem() *api.Problem {
	var decoded api.Problem
	if err := json.Unmarshal(w.Body.Bytes(), &decoded); err != nil { // a third-party backend may use another format
		decoded.Errors = nil
	}

	if decoded.Detail == "" && decoded.Title == "" {
		decoded.Detail = w.foreignMessage()
	}

	code := cmp.Or(decoded.Code, "part_failed")
	title := cmp.Or(decoded.Title, http.StatusText(w.Status))
	problem := api.CustomProblem(w.Status, code, title, decoded.Detail, decoded.Errors...)
	for _, name := range []string{"Retry-After", "WWW-Authenticate"} {
		if value := w.Header().Get(name); value != "" {
			problem = problem.With(name, value)
		}
	}

	return problem
}

// messageFields are the members in which common frameworks put the message of an error, the most specific first.
var messageFields = []string{"message", "error_description", "error.message", "error"}

// maxMessage limits the message of a response that is not a problem, in characters.
const maxMessage = 1000

// foreignMessage returns the message of an error response that is not a problem. If JSON has no known member, the
// message is the whole body. Other formats than JSON and plain text, such as the error page of a proxy, have none.
func (w *recorder) foreignMessage() string {
	message := string(w.text())
	if json.Valid(w.text()) {
		for _, field := range gjson.GetMany(message, messageFields...) {
			if field.Str != "" {
				message = field.Str
				break
			}
		}
	} else if !strings.HasPrefix(w.Header().Get("Content-Type"), "text/plain") {
		return ""
	}

	return fmt.Sprintf("%.*s", maxMessage, message)
}
