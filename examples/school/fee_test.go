//go:build integration || full

package school_test

import (
	"errors"
	"testing"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/query"
)

func TestOnlyServicesListTheTenants(t *testing.T) {
	testmode.RequireServers(t)
	tenants, err := cqrsflowtest.Read(t, school.Wallets).Tenants(cqrsflowtest.AsUser(t, "acme/admin", "admin"))
	if !errors.Is(err, query.ErrDenied) {
		t.Errorf("got %q, %v for the admin of a tenant, want ErrDenied", tenants, err)
	}
}

func TestMonthlyFees(t *testing.T) {
	testmode.RequireServers(t)
	wallets := cqrsflowtest.Client(t, school.Wallets)
	organisations := []string{"fees-north", "fees-south"}

	for _, organisation := range organisations {
		ctx := principal.WithTenant(t.Context(), organisation)
		if _, err := wallets.Do(ctx, "ada", &schoolv1.OpenWallet{Balance: 1000}); err != nil {
			t.Fatal(err)
		}
	}

	// The second call for a month finds the list up to date or not, and must charge nothing in either case.
	cqrsflowtest.AwaitIdle(t)
	app := cqrsflowtest.Start(t).App
	for _, month := range []string{"2026-03", "2026-03", "2026-04"} {
		if err := school.ChargeFees(t.Context(), app, month); err != nil {
			t.Fatal(err)
		}
	}

	for _, organisation := range organisations {
		// A rejection contains the current state, so no read model has to catch up.
		current, _ := wallets.Do(principal.WithTenant(t.Context(), organisation), "ada", &schoolv1.OpenWallet{})
		if got := current.State.GetBalance(); got != 800 {
			t.Errorf("%s: got the balance %d after two months, want 800", organisation, got)
		}
	}
}
