package gateway

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/gateway/internal/counters"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// migratesCounters reports whether a process creates the schema of the shared limits at its start. These roles own the
// other schemas, too, whereas the gateway's database user may have no permission to create one.
func migratesCounters(settings *config.Settings) bool {
	return process.HasRole(settings, config.RoleProject, config.RoleAPI)
}

// openCounters returns the counters of the table's shared limits, and starts their maintenance. It returns nil if there
// is no such limit, or no database. It does not fail if PostgreSQL is unavailable.
func openCounters(ctx context.Context, env *process.Env, table proxy.Table) (proxy.SharedCounters, error) {
	if len(table.SharedLimits()) == 0 || !env.Settings.Has("postgres.url") {
		return nil, nil
	}

	fallbacks := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "cqrsflow_gateway_limit_fallbacks_total",
		Help: "Checks of a shared rate limit that used only the local limit, because PostgreSQL failed or was slow.",
	})
	store, err := counters.Open(ctx, counters.Config{
		Database:   env.Settings.Postgres.Database(),
		Names:      pg.Names{Prefix: env.Settings.General.Prefix},
		Secret:     cmp.Or(env.Keys, signature.Unkeyed()).DeriveKey("rate limits"),
		OnFallback: fallbacks.Inc,
		Logger:     env.Log,
	})
	if err != nil {
		return nil, err
	}

	env.Group.Defer("PostgreSQL connections for rate limits", store.Close)
	if !migratesCounters(env.Settings) {
		store.Maintain(ctx) // A gateway may be the only role that uses the database.
	}

	env.Group.Go(lifecycle.Intake, "counters of rate limits", store.Run)
	return store, env.Register(fallbacks)
}

// doctor checks the routes file, and whether the gateway can count its shared limits in PostgreSQL.
func doctor(ctx context.Context, prog *program.Program, settings *config.Settings) (program.Diagnosis, error) {
	if !process.HasRole(settings, role) {
		return program.Diagnosis{}, nil
	}

	table, err := readRoutes(prog, settings)
	if err != nil {
		return program.Diagnosis{Subject: "routes of the gateway"}, err
	}

	shared := table.SharedLimits()
	if len(shared) == 0 {
		return program.Diagnosis{}, nil
	}

	diagnosis := program.Diagnosis{Subject: "shared rate limits"}
	fallback := fmt.Sprintf("each gateway counts the limits %q separately", strings.Join(shared, ", "))
	if !settings.Has("postgres.url") {
		diagnosis.Notes = []string{fallback + ", because " + settings.Name("postgres.url") + " is not set"}
		return diagnosis, nil
	}

	if err := checkCounters(ctx, settings); err != nil {
		return diagnosis, fmt.Errorf("%s: %w", fallback, err)
	}

	return diagnosis, nil
}

func checkCounters(ctx context.Context, settings *config.Settings) error {
	conn, err := settings.Postgres.Database().Connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()

	return counters.Check(ctx, conn, pg.Names{Prefix: settings.General.Prefix})
}
