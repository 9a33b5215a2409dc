package proxy

import (
	"cmp"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// builtInLimits are the rate limits to which endpoints refer. Those of logins and accounts are shared, because more
// gateways must not give an attacker more attempts. Many people may share an address.
var builtInLimits = map[api.Limit]RouteLimit{
	api.Requests:  {Requests: 1000, Window: time.Second, By: ByPrincipal},
	api.Lines:     {Requests: 1000, Window: time.Second, By: ByPrincipal},
	api.Guesses:   {Requests: 300, Window: time.Minute, By: ByAddress, Shared: true},
	api.Accounts:  {Requests: 300, Window: time.Minute, By: ByAddress, Shared: true},
	api.Refreshes: {Requests: 1200, Window: time.Minute, By: ByAddress},
	api.Documents: {Requests: 20, Window: time.Second, By: ByAddress},
}

// Defaults returns the built-in routes. maxCommand limits the body of a command, in bytes, and raises the limit of a
// batch if that is lower. New leaves out built-in routes whose backends are not configured.
func Defaults(endpoints []api.Endpoint, composites []compose.Route, maxCommand int64) (table Table) {
	for _, endpoint := range endpoints {
		table.Routes = append(table.Routes, defaultRoute(endpoint, maxCommand))
	}

	for _, composite := range composites {
		rt := defaultRoute(composite.Endpoint(), maxCommand)
		rt.Backend = ""
		rt.Parts = composite.Parts
		table.Routes = append(table.Routes, rt)
	}

	return table
}

func defaultRoute(e api.Endpoint, maxCommand int64) Route {
	rt := Route{
		Methods:       []string{e.Method},
		Path:          e.Path,
		Backend:       cmp.Or(e.Backend, config.RoleAPI),
		Open:          e.Permission == api.Public,
		OptionalLogin: e.Permission == api.OptionalLogin,
		Public:        e.Permission == api.Public && e.Kind == api.Custom,
		Timeout:       e.Timeout,
		Waits:         e.Waits || e.Kind == api.Query || e.Kind == api.Command || e.Kind == api.Batch,
		MaxBody:       e.MaxBody,
		Audit:         e.Audit,
		Command:       e.Kind == api.Command,
		Batch:         e.Kind == api.Batch,
		EncodedSlash:  e.EncodedSlash,
		Pages:         e.Kind == api.Page,
		source:        "the built-in routes",
		builtin:       true,
	}
	if rt.Command || rt.Batch {
		rt.MaxBody = max(rt.MaxBody, maxCommand)
	}
	if role := e.Permission.Role(); role != "" {
		rt.Roles = []string{role}
	}

	names := e.Limits
	if names == nil {
		names = []api.Limit{api.Requests}
	}

	for _, name := range names {
		routeLimit := builtInLimits[name]
		routeLimit.Name = string(name)
		rt.Limits = append(rt.Limits, routeLimit)
	}

	return rt
}
