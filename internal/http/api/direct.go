package api

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

// Direct is a query from Go. It is checked, authorized and delayed like one over HTTP, as the principal in its context,
// but its result is not encoded. Errors wrap those of package query, event.ErrInvalid, event.ErrNotFound or
// event.ErrUnavailable.
type Direct struct {
	// Aggregate and Stream are those in its path, if it has any.
	Aggregate string
	Stream    event.StreamID
	// Params are its parameters, After the positions of Cqrs-After.
	Params url.Values
	After  []event.Position
}

// direct calls f with the request that q stands for, to the operation with a path.
func direct[T any](ctx context.Context, a *API, q Direct, path string, f func(*call) (T, error)) (out T, err error) {
	c := &call{w: discarded{}, aggregate: a.named(q.Aggregate), stream: q.Stream, vars: map[string]string{}}
	c.r = (&http.Request{Method: http.MethodGet, URL: &url.URL{Path: path}, Header: http.Header{}}).WithContext(ctx)
	if len(q.After) > 0 {
		c.r.Header.Set("Cqrs-After", event.FormatPositions(q.After))
	}

	if until, ok := ctx.Deadline(); ok {
		c.r.Header.Set("Prefer", "wait="+strconv.Itoa(max(1, int(time.Until(until).Seconds())+1)))
	}

	i := slices.IndexFunc(a.routes, func(rt route) bool { return rt.path == path && rt.method == http.MethodGet })
	if i < 0 || q.Aggregate != "" && c.aggregate == nil {
		return out, fmt.Errorf(
			"%w: this program has no query GET %s: add its part, such as cqrsflow.Aggregate with cqrsflow.List",
			event.ErrConfig, strings.Replace(path, "{aggregates}", q.Aggregate, 1))
	}

	params := maps.Clone(q.Params)
	for _, v := range pathVariable.FindAllStringSubmatch(path, -1) {
		if q.Aggregate == "" { // of a program's own query
			c.vars[v[1]] = params.Get(v[1])
			if c.vars[v[1]] == "" {
				return out, fmt.Errorf("%w: %s needs the parameter %s", event.ErrInvalid, path, v[1])
			}

			delete(params, v[1])
		}
	}

	if c.params, err = parseParams(params.Encode(), a.routes[i].query); err == nil && q.Aggregate != "" &&
		strings.Contains(path, "{id}") {
		err = event.CheckStreamID(q.Stream)
	}

	if err == nil {
		out, err = f(c)
	}

	return out, event.OneCategory(categorized(err))
}

// categorized returns a problem as an error for Go programs.
func categorized(err error) error {
	p, ok := errors.AsType[*Problem](err)
	switch {
	case !ok:
		return err
	case p.Code == codeDenied:
		return query.ErrDenied
	}

	text := p.Detail
	if len(p.Errors) > 0 {
		text = p.Errors[0].Field + ": " + p.Errors[0].Message
	}

	return fmt.Errorf("%w: %s", event.ErrInvalid, text)
}

// discarded takes the headers of a response that is never sent.
type discarded struct{ http.ResponseWriter }

func (discarded) Header() http.Header { return http.Header{} }

// State returns the state of a stream. The current one needs the permission to read; one as of a version or time that
// for the history.
func (a *API) State(ctx context.Context, q Direct) (aggregates.Snapshot, error) {
	return direct(ctx, a, q, "/v1/{aggregates}/{id}/state", func(c *call) (s aggregates.Snapshot, err error) {
		if len(q.Params) == 0 {
			return a.current(c)
		}

		at, err := pointInTime(c.params)
		if err != nil {
			return s, err
		}

		ctx, cancel, err := a.mayLookBack(c)
		if err != nil {
			return s, err
		}
		defer cancel()
		return a.cfg.History.State(ctx, q.Aggregate, q.Stream, at)
	})
}

// Events returns a page of a stream's events, and whether more follow.
func (a *API) Events(ctx context.Context, q Direct) (events []readstore.Event, more bool, err error) {
	events, err = direct(ctx, a, q, "/v1/{aggregates}/{id}/events",
		func(c *call) (events []readstore.Event, err error) {
			after := c.params.version("after", 0)
			limit := c.params.limit()
			if c.params.has("order") {
				c.params.fail("order", "it is only supported over HTTP")
			}

			if err := c.params.err(); err != nil {
				return nil, err
			}

			ctx, cancel, err := a.mayLookBack(c)
			if err != nil {
				return nil, err
			}
			defer cancel()
			events, more, err = a.cfg.History.Events(ctx, q.Aggregate, q.Stream, after, limit)
			return events, err
		})
	return events, more, err
}

// List returns a page of a list; with count, also the total and the facets.
func (a *API) List(ctx context.Context, q Direct, count bool) (readstore.Found, error) {
	i := slices.IndexFunc(a.cfg.Lists, func(l Listed) bool { return l.Type.Name == q.Aggregate })
	if i < 0 {
		return readstore.Found{}, fmt.Errorf(
			"%w: this program has no list of the aggregate %s: add cqrsflow.List to it", event.ErrConfig, q.Aggregate)
	}

	l := a.cfg.Lists[i]
	return direct(ctx, a, q, "/v1/"+l.Type.Plural, func(c *call) (readstore.Found, error) {
		return a.findStates(c, l, count)
	})
}

// Ask answers the program's own query with a path. The variables of the path are among the parameters.
func (a *API) Ask(ctx context.Context, path string, q Direct) (any, error) {
	i := slices.IndexFunc(a.cfg.Own, func(o Own) bool { return o.Path == path })
	if i < 0 {
		return nil, fmt.Errorf("%w: this program has no query %s: add it with cqrsflow.Query", event.ErrConfig, path)
	}

	return direct(ctx, a, q, path, func(c *call) (any, error) { return a.answerOwn(c, a.cfg.Own[i]) })
}
