package accounts

import (
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// checkDevTenant returns an error if the setting dev.tenant is invalid, or is set for a process that is not local.
func checkDevTenant(settings *config.Settings, local bool) error {
	tenant := config.Of[Config](settings).DevTenant
	if tenant == "" {
		return nil
	}

	if !local {
		return fmt.Errorf("%w: %s is permitted only with the embedded Kafka; remove it",
			event.ErrConfig, settings.Name("dev.tenant"))
	}

	if err := event.CheckTenant(tenant); err != nil {
		return settings.InvalidValue("dev.tenant", err)
	}

	return nil
}

// requireTenants returns an error if dev.tenant is set for an application without tenants. It is a startup step,
// because the check of the settings does not know the application's parts.
func requireTenants(prog *program.Program, settings *config.Settings, cfg *Config) error {
	if cfg.DevTenant == "" || prog.Tenants {
		return nil
	}

	return settings.InvalidValue("dev.tenant",
		errors.New("the application has no tenants; add the part cqrsflow.Tenants(), or remove the setting"))
}

// devTenantNote explains what the sample users of an application with tenants can see.
func devTenantNote(tenant string) string {
	if tenant == "" {
		return "The users have no tenant, so they cannot see the data of tenants.\n" +
			"To give them one, restart with --dev-tenant acme.\n\n"
	}

	return fmt.Sprintf("All users belong to the tenant %s.\n"+
		"To see consumer lag and dead letters in the console, restart without --dev-tenant.\n\n", tenant)
}
