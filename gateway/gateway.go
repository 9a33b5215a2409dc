// Package gateway adds the "gateway" role, an API gateway that is the only public entry point. It authenticates
// callers, applies rate limits, routes requests to cqrsflow's roles and to other backends, aggregates responses, and
// returns errors as RFC 9457 problems. https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/gateway.md describes
// the file that configures the routes.
package gateway

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/gateway/internal/counters"
	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/metrics"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Config configures the gateway. If a field is not set, its value comes from its environment variable or from the
// configuration file. See https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/configuration.md.
type Config struct {
	// Routes is the path of a YAML file with routes that override the built-in routes.
	Routes string `key:"gateway.routes" format:"path" help:"YAML file of routes, which override the built-in routes."`
	// API is the base URL of the "api" role, if that role runs in another process.
	API string `key:"gateway.api" format:"http" help:"Base URL of the role api, such as http://api:8080, if that role runs in another process."`
	// Identity is the base URL of the "identity" role, if that role runs in another process.
	Identity string `key:"gateway.identity" format:"http" help:"Base URL of the role identity, if that role runs in another process."`
}

// Part adds the gateway, with the default configuration.
func Part() cqrsflow.Part { return Config{}.Part() }

// Part is like the function [Part], but uses this configuration.
func (c Config) Part() cqrsflow.Part {
	return program.FeaturePart(program.Feature{
		Name:       role,
		Roles:      []config.Role{{Name: role, Public: true}},
		CheckFiles: checkFiles,
		Open:       open,
		Settings: config.Section{
			Title:  "Gateway",
			Struct: c,
			About: "The role 'gateway' (gateway.Part), the only public entry point: docs/guides/gateway.md. " +
				"'cqrsflow dev' runs it in front of the roles in its own process.",
		},
		CommandLine: program.CommandLineHooks{Doctor: doctor},
	})
}

const role = "gateway"

func open(ctx context.Context, prog *program.Program, env *process.Env) (program.Extension, error) {
	var extension program.Extension
	if migratesCounters(env.Settings) {
		names := pg.Names{Prefix: env.Settings.General.Prefix}
		extension.Connect = func(ctx context.Context) ([]string, error) {
			return nil, counters.Migrate(ctx, env.Settings.Postgres.Database(), names)
		}
	}

	if !env.Has(role) {
		return extension, nil
	}

	table, err := readRoutes(prog, env.Settings)
	if err != nil {
		return program.Extension{}, err
	}

	shared, err := openCounters(ctx, env, table)
	if err != nil {
		return program.Extension{}, err
	}

	extension.Front = func(services *program.Services, local map[string]http.Handler) (http.Handler, error) {
		return front(services, local, table, shared)
	}
	return extension, nil
}

// front returns the gateway, which stands in front of the other roles, in this process and in others.
func front(
	services *program.Services, local map[string]http.Handler, table proxy.Table, shared proxy.SharedCounters,
) (http.Handler, error) {
	c := config.Of[Config](services.Settings)
	requests := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "cqrsflow_gateway_request_seconds",
		Help:    "Duration of requests at the gateway, by route, method and status.",
		Buckets: metrics.DurationBuckets,
	}, []string{"route", "method", "status"})
	proxyConfig := proxy.Config{
		Table:         table,
		Backends:      backends(local, c, services.Keys),
		Origins:       services.Settings.Roles.Origins,
		Proxies:       services.Proxies(),
		Authenticator: services.Authenticator,
		Limiter:       limit.New(nil),
		Counters:      shared,
		Streams:       services.Streams,
		Tracer:        services.Tracer,
		Logger:        services.Log,
		OnResponse: func(a proxy.Response) {
			requests.WithLabelValues(a.Route, a.Method, strconv.Itoa(a.Status)).Observe(a.Took.Seconds())
		},
	}
	if err := checkBackendKeys(services.Keys, proxyConfig.Table.Backends); err != nil {
		return nil, fmt.Errorf("%s: %w", c.Routes, err)
	}

	g, err := proxy.New(proxyConfig)
	if err != nil {
		return nil, err
	}

	services.Group.Defer("connections to backends", g.Close)
	services.Ops.Register(role, func() (bool, string) { return true, strconv.Itoa(len(g.Routes())) + " routes" })
	return g, services.Register(requests)
}

// readRoutes returns the routes of the routes file, if there is one, and the built-in routes.
func readRoutes(prog *program.Program, settings *config.Settings) (proxy.Table, error) {
	builtin := routes(prog, settings)
	path := config.Of[Config](settings).Routes
	if path == "" {
		return builtin, nil
	}

	custom, err := proxy.ReadTable(path)
	if err != nil {
		return proxy.Table{}, err
	}

	if shared := custom.SharedLimits(); len(shared) > 0 && !settings.Has("postgres.url") {
		return proxy.Table{}, fmt.Errorf("%w: %s: the limit %s is shared, which needs PostgreSQL: set %s",
			event.ErrConfig, path, shared[0], settings.Name("postgres.url"))
	}

	return custom.Over(builtin), nil
}

// routes returns the routes of the core, the features and the application.
func routes(prog *program.Program, settings *config.Settings) proxy.Table {
	return proxy.Defaults(prog.Endpoints(), prog.Composites, int64(settings.Roles.MaxBody))
}

// backends returns the backends in this process, and the configured addresses of the roles that run elsewhere.
func backends(local map[string]http.Handler, c *Config, keys *signature.Keyring) (out []proxy.Backend) {
	for name, h := range local {
		out = append(out, proxy.Backend{Name: name, Handler: h})
	}

	for name, url := range map[string]string{"api": c.API, "identity": c.Identity} {
		if url != "" && local[name] == nil {
			out = append(out, proxy.Backend{Name: name, URL: url, Keys: keys, Trusted: true})
		}
	}

	return out
}

// checkBackendKeys returns an error if an external backend has one of the principal keys, because the backend could
// then send commands as any principal. principalKeys may be nil.
func checkBackendKeys(principalKeys *signature.Keyring, external []proxy.Backend) error {
	now := time.Now()
	from := netip.IPv4Unspecified()
	for _, b := range external {
		if principalKeys == nil || b.Keys == nil {
			continue
		}

		signed := b.Keys.SignSource(from, http.MethodGet, "/", now.Add(time.Minute))
		if _, err := principalKeys.VerifySource(signed, http.MethodGet, "/", now); err == nil {
			return fmt.Errorf("%w: keys_file of the backend %s has a key of principal.keys, with which it could "+
				"send commands as any principal; create a separate key with `cqrsflow keys`",
				event.ErrConfig, b.Name)
		}
	}

	return nil
}
