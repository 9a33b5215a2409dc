package accounts

import (
	"context"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// checkDevTenant returns an error if the setting dev.tenant is invalid, or if the application has no tenants.
func (p *process) checkDevTenant(context.Context) error {
	if p.cfg.DevTenant == "" {
		return nil
	}

	if !p.Program.Tenants {
		return p.Settings.InvalidValue("dev.tenant",
			errors.New("the application has no tenants; add the part cqrsflow.Tenants(), or remove the setting"))
	}

	if err := event.CheckTenant(p.cfg.DevTenant); err != nil {
		return p.Settings.InvalidValue("dev.tenant", err)
	}

	return nil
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
