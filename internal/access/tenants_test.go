package access_test

import (
	"bytes"
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
)

var (
	acmeService       = principal.Principal{Kind: principal.Service, ID: "billing", Tenant: "acme"}
	userWithoutTenant = principal.Principal{Kind: principal.User, ID: "ada"}
)

// selection is a request for a tenant, with its expected result: a tenant, a denial, or an invalid argument.
type selection struct {
	caller    principal.Principal
	requested string

	tenant   string
	isDenied bool
	invalid  string
}

func (s selection) assertResult(ctx context.Context, t *testing.T, g fixture, err error) {
	t.Helper()
	switch {
	case s.isDenied:
		g.assertDenied(t, err)
	case s.invalid != "":
		var argument *readoptions.ArgumentError
		require.ErrorAs(t, err, &argument)
		assert.Equal(t, s.invalid, argument.Name)
	default:
		require.NoError(t, err)
		assert.Equal(t, s.tenant, principal.Tenant(ctx))
		assert.Equal(t, s.caller.String(), principal.FromContext(ctx).String())
	}
}

func TestOnlyAServiceWithoutATenantSelectsOne(t *testing.T) {
	for name, test := range map[string]selection{
		"a user":                      {caller: ada, tenant: "acme"},
		"a user names the own tenant": {caller: ada, requested: "acme", tenant: "acme"},
		"an admin names another one":  {caller: acmeAdmin, requested: "globex", isDenied: true},
		"a user without a tenant":     {caller: userWithoutTenant, requested: "acme", isDenied: true},
		"an anonymous caller":         {caller: anonymous, requested: "acme", isDenied: true},
		"a tenant's service":          {caller: acmeService, requested: "globex", isDenied: true},
		"a service":                   {caller: operator, requested: "globex", tenant: "globex"},
		"a malformed name":            {caller: operator, requested: "a/b", invalid: access.TenantHeader},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGuard(t, "")
			ctx, err := g.EnterTenant(as(test.caller), origin, test.requested, test.requested != "")
			test.assertResult(ctx, t, g, err)
		})
	}
}

func TestNoLoginCountsInAnotherTenantsPublicQuery(t *testing.T) {
	for name, test := range map[string]selection{
		"an anonymous caller":         {caller: anonymous, requested: "acme", tenant: "acme"},
		"the parameter is missing":    {caller: anonymous, invalid: access.TenantParam},
		"a malformed name":            {caller: anonymous, requested: "a/b", invalid: access.TenantParam},
		"a user":                      {caller: ada, tenant: "acme"},
		"a user names the own tenant": {caller: ada, requested: "acme", tenant: "acme"},
		"a user names another one":    {caller: ada, requested: "globex", isDenied: true},
		"a user without a tenant":     {caller: userWithoutTenant, requested: "acme", isDenied: true},
		"a tenant's service":          {caller: acmeService, requested: "globex", isDenied: true},
		"a service":                   {caller: operator, requested: "globex", tenant: "globex"},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGuard(t, "")
			ctx, err := g.EnterPublicTenant(as(test.caller), origin, test.requested)
			test.assertResult(ctx, t, g, err)
		})
	}

	t.Run("the parameter contradicts the header", func(t *testing.T) {
		g := newGuard(t, "")
		_, err := g.EnterPublicTenant(principal.WithTenant(as(operator), "acme"), origin, "globex")
		g.assertDenied(t, err)
	})
}

// Otherwise, all tenants would share all data.
func TestASystemWithoutTenantsDeniesRequestsWithOne(t *testing.T) {
	audit := &bytes.Buffer{}
	cfg := access.Config{Aggregates: []*aggregates.Type{rates}, Logger: slog.New(slog.NewTextHandler(audit, nil))}
	g := fixture{access.NewGuard(cfg), audit}

	_, err := g.EnterTenant(as(userWithoutTenant), origin, "", false)
	assert.NoError(t, err)
	_, err = g.EnterTenant(as(ada), origin, "", false)
	g.assertDenied(t, err)
	_, err = g.EnterTenant(as(operator), origin, "acme", true)
	g.assertDenied(t, err)
}

func TestOnlyTheActionsOfTenantsNeedOne(t *testing.T) {
	g := newGuard(t, "")
	assert.True(t, g.LacksTenant(as(operator), "wallets.read"))
	assert.False(t, g.LacksTenant(as(operator), "rates.read"))
	assert.False(t, g.LacksTenant(principal.WithTenant(as(operator), "acme"), "wallets.read"))
}
