package api

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

// Own is a query that a program adds. Its path has variables in braces; {id} is a stream ID.
type Own struct {
	readstore.Operation
	// Reads is the read model behind it.
	Reads readstore.Model
	// Action is its name in policies, such as "open_tickets.read".
	Action string
	// Handle sets the request's Tx and calls the Operation.
	Handle func(ctx context.Context, r *query.Request) (any, error)
}

func (a *API) routeOwn() {
	for _, o := range a.cfg.Own {
		rt := route{
			method:   http.MethodGet,
			path:     o.Path,
			live:     true,
			describe: o.describe,
			handle:   func(c *call) error { return a.ask(c, o) },
		}
		for _, name := range slices.Sorted(maps.Keys(o.Params)) {
			rt.query = append(rt.query, text(name, o.Params[name]))
		}

		a.routes = append(a.routes, rt)
	}
}

// ask answers with a program's own query.
func (a *API) ask(c *call, o Own) error {
	answer, err := a.answerOwn(c, o)
	err = event.OneCategory(err)
	// the query's author wrote the text for callers
	if (errors.Is(err, event.ErrMalformed) || errors.Is(err, event.ErrInvalid)) && !errors.Is(err, event.ErrNoTenant) {
		return problem(codeMalformed, err.Error())
	}
	if err != nil {
		return err
	}

	return c.writeTagged("", answer)
}

// answerOwn runs a program's own query. Access and waiting for positions are those of every other query.
func (a *API) answerOwn(c *call, o Own) (any, error) {
	r := &query.Request{
		Path:      c.vars,
		Params:    c.params.values,
		Principal: a.caller(c.r.Context(), o.Action),
		Tenant:    principal.Tenant(c.r.Context()),
	}
	for name := range o.Params {
		c.params.text(name)
	}

	err := c.params.err()
	if err == nil && o.Reads.Tenanted {
		_, err = aggregates.TenantOf(c.r.Context(), "the rows of "+o.Reads.Name)
	}

	switch {
	case err != nil:
	case o.Owned:
		r.Owner, err = a.owner(c, o.Action)
	default:
		err = a.all(c, o.Action)
	}

	if err != nil {
		return nil, err
	}

	ctx, cancel, err := a.caughtUp(c, o.Reads)
	if err != nil {
		return nil, err
	}
	defer cancel()
	return o.Handle(ctx, r)
}

func (o Own) describe(d *document, rt *route) {
	d.queryOp(rt, rt.path, "own_"+operationID(o.Path), strings.Split(o.Path, "/")[2],
		strings.TrimSuffix(o.Summary, "."), "", d.dto(o.Type), pathParams(o.Path), codeNotFound)
}

// pathParams describes the variables of a path that a program adds.
func pathParams(path string) (vars []*huma.Param) {
	for _, v := range pathVariable.FindAllStringSubmatch(path, -1) {
		if v[1] == "id" {
			vars = append(vars, idParam)
		} else {
			vars = append(vars, pathParam(v[1], "Any text."))
		}
	}

	return vars
}

func operationID(path string) string {
	return strings.NewReplacer("/v1/", "", "/", "_", "-", "_", "{", "", "}", "").Replace(path)
}

// schemaNamer names types in the documents. The types that a program adds are prefixed with the name of their package,
// because they may have the same names as this module's. If a name is still taken, it gets a number.
func schemaNamer() func(t reflect.Type, hint string) string {
	taken := map[string]reflect.Type{}
	ours, _, _ := strings.Cut(reflect.TypeFor[API]().PkgPath(), "/internal/")
	return func(t reflect.Type, hint string) string {
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}

		name := huma.DefaultSchemaNamer(t, hint)
		if pkg := t.PkgPath(); pkg != "" && !strings.HasPrefix(pkg, ours+"/") {
			name = path.Base(pkg) + "." + name
		}

		for n, first := 2, name; taken[name] != nil && taken[name] != t; n++ {
			name = first + strconv.Itoa(n)
		}

		taken[name] = t
		return name
	}
}
