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

	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
)

// maxPartBytes is the largest response of a part, in bytes.
const maxPartBytes = 4 << 20

// result is what has become of a part. Its fields are set when done is closed.
type result struct {
	done    chan struct{}
	body    []byte
	problem *httpproblem.Problem
	header  http.Header
}

// partKey is the context key that marks the requests of parts.
type partKey struct{}

// Serve answers a request whose path matches the route, which Check has accepted. It sends the parts to next, each as
// soon as the parts that it refers to have answered. If a required part fails, Serve writes nothing and returns its
// problem.
func (r Route) Serve(w http.ResponseWriter, req *http.Request, next http.Handler) *httpproblem.Problem {
	if req.Context().Value(partKey{}) != nil {
		return httpproblem.Internal().Because(
			fmt.Errorf("the composite route %s is a part of another one, or of itself", r.Path))
	}

	ctx, cancel := context.WithCancel(context.WithValue(req.Context(), partKey{}, true))
	defer cancel()
	results := make(map[string]*result, len(r.Parts))
	for _, p := range r.Parts {
		results[p.Name] = &result{done: make(chan struct{})}
	}

	ended := make(chan Part, len(r.Parts))
	for _, p := range r.Parts {
		go func() {
			r.fetch(ctx, p, req, next, results)
			close(results[p.Name].done)
			ended <- p
		}()
	}

	for range r.Parts {
		if p := <-ended; !p.Optional && results[p.Name].problem != nil {
			return results[p.Name].problem
		}
	}

	r.write(w, results)
	return nil
}

// write answers with one member for each part, in their order.
func (r Route) write(w http.ResponseWriter, results map[string]*result) {
	out := bytes.NewBufferString("{")
	problems := map[string]*httpproblem.Problem{}
	for i, p := range r.Parts {
		got := results[p.Name]
		if got.problem != nil {
			got.body = []byte("null")
			problems[p.Name] = got.problem
		} else if stale := got.header.Get("Cqrs-Stale"); stale != "" {
			w.Header().Set("Cqrs-Stale", stale)
		}

		if i > 0 {
			out.WriteByte(',')
		}

		fmt.Fprintf(out, "%q:%s", p.Name, bytes.TrimSpace(got.body))
	}

	if len(problems) > 0 {
		text, _ := json.Marshal(problems) // cannot fail: texts and numbers
		fmt.Fprintf(out, ",%q:%s", errorsMember, text)
	}

	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(append(out.Bytes(), "}\n"...)) // fails only if the caller has gone
}

// fetch sets the result of a part. It returns at the part's timeout, even if next does not.
func (r Route) fetch(ctx context.Context, p Part, req *http.Request, next http.Handler, results map[string]*result) {
	got := results[p.Name]
	if limit := min(cmp.Or(r.Timeout, p.Timeout), cmp.Or(p.Timeout, r.Timeout)); limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}

	target, problem := r.target(ctx, p, req.URL, results)
	got.problem = problem
	if problem != nil {
		return
	}

	sub := req.Clone(ctx)
	sub.Method = http.MethodGet
	sub.URL = target
	sub.RequestURI = target.RequestURI()
	sub.Body = http.NoBody
	sub.ContentLength = 0
	for _, name := range []string{
		"Accept-Encoding", "If-None-Match", "If-Match", "If-Modified-Since",
		"If-Unmodified-Since", "If-Range", "Range",
	} {
		sub.Header.Del(name) // they are about the whole response
	}

	sub.Header.Set("Accept", "application/json")
	w := &recorder{header: http.Header{}}
	served := make(chan struct{})
	go func() {
		defer close(served)
		defer func() { w.incomplete = recover() != nil || w.incomplete }() // a proxy aborts a response like this
		next.ServeHTTP(w, sub)
	}()
	select {
	case <-served:
		got.body = w.body.Bytes()
		got.header = w.header
		got.problem = w.problem(p)
	case <-ctx.Done():
		got.problem = timeoutProblem(p)
	}

	if got.problem != nil && ctx.Err() != nil {
		got.problem = timeoutProblem(p)
	}
}

func timeoutProblem(p Part) *httpproblem.Problem {
	return httpproblem.New(http.StatusGatewayTimeout, "gateway_timeout", "Gateway timeout",
		"The part "+p.Name+" did not answer in time.")
}

// target returns a part's URL with values in place of its placeholders. They are escaped, so that no value can change
// which route is asked, or add parameters.
func (r Route) target(
	ctx context.Context,
	p Part,
	asked *url.URL,
	results map[string]*result,
) (_ *url.URL, problem *httpproblem.Problem) {
	fill := func(text, dots string, escape func(string) string) string {
		return placeholder.ReplaceAllStringFunc(text, func(hole string) string {
			value, failed := r.value(ctx, p, hole, asked, results)
			if failed == nil && strings.Trim(value, dots) == "" {
				failed = httpproblem.NotFound("The part " + p.Name + " needs " + hole + ", which has no usable value.")
			}

			problem = cmp.Or(problem, failed)
			return escape(value)
		})
	}
	path, query, _ := strings.Cut(p.Get, "?")
	path = fill(path, ".", url.PathEscape)
	query = fill(query, "", url.QueryEscape) // ".." would lead to another path
	if problem != nil {
		return nil, problem
	}

	target, err := url.ParseRequestURI(path)
	if err != nil {
		return nil, httpproblem.Internal().Because(err)
	}

	target.RawQuery = query
	return target, nil
}

// value returns that of a placeholder: a variable of the route's path, or a field in the response of another part.
func (r Route) value(
	ctx context.Context,
	p Part,
	hole string,
	asked *url.URL,
	results map[string]*result,
) (string, *httpproblem.Problem) {
	name, field, ofPart := strings.Cut(strings.Trim(hole, "{}"), ".")
	if !ofPart {
		// it has been routed
		value, _ := url.PathUnescape(strings.Split(asked.EscapedPath(), "/")[slices.Index(strings.Split(r.Path, "/"),
			hole)])
		return value, nil
	}

	from := results[name]
	select {
	case <-from.done:
	case <-ctx.Done():
		return "", timeoutProblem(p)
	}

	if v := gjson.GetBytes(from.body, field); from.problem == nil && v.Type != gjson.JSON {
		return v.String(), nil
	}

	return "", from.problem
}

// recorder keeps the response of a part.
type recorder struct {
	header http.Header
	status int
	body   bytes.Buffer
	// incomplete means that the response is incomplete.
	incomplete bool
}

func (w *recorder) Header() http.Header { return w.header }

func (w *recorder) WriteHeader(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.status = status
	}
}

var errTooLarge = errors.New("the response of a part is too large")

func (w *recorder) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	w.incomplete = w.incomplete || w.body.Len()+len(b) > maxPartBytes
	if w.incomplete {
		return 0, errTooLarge
	}

	return w.body.Write(b)
}

// problem returns what is wrong with the response, or nil.
func (w *recorder) problem(p Part) *httpproblem.Problem {
	switch {
	case w.incomplete:
	case w.status/100 == 2 && json.Valid(w.body.Bytes()):
		return nil
	case w.status >= http.StatusBadRequest:
		var said httpproblem.Problem
		_ = json.Unmarshal(w.body.Bytes(), &said) // a foreign backend may have another format
		problem := httpproblem.New(w.status, cmp.Or(said.Code, "part_failed"),
			cmp.Or(said.Title, http.StatusText(w.status)), said.Detail, said.Errors...)
		for _, name := range []string{"Retry-After", "WWW-Authenticate"} {
			if value := w.header.Get(name); value != "" {
				problem = problem.With(name, value)
			}
		}

		return problem
	}

	return httpproblem.New(http.StatusBadGateway, "bad_gateway", "Bad gateway",
		"The response of the part "+p.Name+" is not JSON, is incomplete, or is too large.")
}
