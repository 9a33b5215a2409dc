//go:build integration || full

package school_test

import (
	"errors"
	"testing"
	"time"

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

	// Go to the middle of a month, and let the runs end that earlier tests have made due.
	now := cqrsflowtest.Now(t)
	cqrsflowtest.Advance(t, time.Date(now.Year(), now.Month()+1, 15, 0, 0, 0, 0, time.UTC).Sub(now))
	cqrsflowtest.AwaitSchedule(t, "fees")

	for _, organisation := range organisations {
		ctx := principal.WithTenant(t.Context(), organisation)
		if _, err := wallets.Do(ctx, "ada", &schoolv1.OpenWallet{Balance: 1000}); err != nil {
			t.Fatal(err)
		}
	}

	cqrsflowtest.Advance(t, 61*24*time.Hour)
	cqrsflowtest.AwaitSchedule(t, "fees")

	for _, organisation := range organisations {
		// A rejection contains the current state, so no read model has to catch up.
		current, _ := wallets.Do(principal.WithTenant(t.Context(), organisation), "ada", &schoolv1.OpenWallet{})
		if got := current.State.GetBalance(); got != 800 {
			t.Errorf("%s: got the balance %d after two months, want 800", organisation, got)
		}
	}
}
