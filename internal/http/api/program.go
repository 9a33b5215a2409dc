package api

import (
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
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

func (a *API) routeOwn() {
	for _, o := range a.cfg.Own {
		rt := route{
			method:   http.MethodGet,
			path:     o.Path,
			live:     true,
			describe: describeCustomQuery(o),
			handle:   func(c *call) error { return a.runCustomQuery(c, o) },
		}
		for _, name := range slices.Sorted(maps.Keys(o.Params)) {
			rt.query = append(rt.query, text(name, o.Params[name]))
		}

		a.routes = append(a.routes, rt)
	}
}

// runCustomQuery responds with the result of a custom query.
func (a *API) runCustomQuery(c *call, custom queryservice.CustomQuery) error {
	req, err := queryRequest(c)
	if err != nil {
		return err
	}

	args := queryservice.Arguments{Path: c.vars, Params: map[string]string{}}
	for name := range c.params.values {
		args.Params[name] = c.params.values.Get(name)
	}

	result, err := a.service.RunCustomQuery(c.r.Context(), req, custom, args)
	if err != nil {
		return customQueryError(event.OneCategory(err))
	}

	return c.writeTagged("", result)
}

// customQueryError turns a custom query's error about its input into a 400 with the error's text, which the query's
// author has written for callers.
func customQueryError(err error) error {
	_, isFromService := errors.AsType[*queryservice.ArgumentError](err)
	if isFromService || errors.Is(err, event.ErrNoTenant) {
		return err
	}
	if errors.Is(err, event.ErrMalformed) || errors.Is(err, event.ErrInvalid) {
		return problem(codeMalformed, err.Error())
	}

	return err
}

func describeCustomQuery(custom queryservice.CustomQuery) func(*document, *route) {
	return func(d *document, rt *route) {
		tag := strings.Split(custom.Path, "/")[2]
		summary := strings.TrimSuffix(custom.Summary, ".")
		d.queryOp(rt, rt.path, "own_"+operationID(custom.Path), tag, summary, "", d.dto(custom.Type),
			pathParams(custom.Path), codeNotFound)
	}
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
