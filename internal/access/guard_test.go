package access_test

import (
	"bytes"
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
)

// Wallets belong to tenants, and rates are shared. The owner of a wallet is the user with its ID, and its state is the
// ID of its guardian.
var (
	wallets = &aggregates.Type{
		Name: "wallet", Plural: "wallets", Tenanted: true, Personal: true, Funcs: withTextState,
		Commands: []aggregates.Command{pay, invite},
		Relations: []aggregates.Relation{
			{Name: "guardian", Users: func(_ event.StreamID, state any) []string { return []string{state.(string)} }},
			{Name: "owner", ByID: true, Users: func(id event.StreamID, _ any) []string { return []string{string(id)} }},
		},
	}
	rates = &aggregates.Type{
		Name: "rate", Plural: "rates", Funcs: withTextState, Commands: []aggregates.Command{setRate},
	}

	withTextState = aggregates.Funcs{Initial: func() any { return "nobody" }}

	pay     = aggregates.Command{Type: "Pay", Public: true}
	invite  = aggregates.Command{Type: "Invite", Public: true, Assigns: true}
	setRate = aggregates.Command{Type: "SetRate"}
)

const policies = `
@id("admins") permit (principal in Role::"admin", action, resource);
@id("owners") permit (principal is User, action in [Action::"wallets.read", Action::"wallets.history"], resource)
when { resource.owner == principal };
@id("guardians") permit (principal is User, action in [Action::"wallets.read", Action::"Pay", Action::"Invite"], resource)
when { resource.guardian == principal };
@id("blocked") forbid (principal in Role::"blocked", action, resource);
`

var (
	anonymous principal.Principal
	ada       = principal.Principal{Kind: principal.User, ID: "ada", Tenant: "acme"}
	blocked   = principal.Principal{Kind: principal.User, ID: "eve", Tenant: "acme", Roles: []string{"blocked"}}
	// acmeAdmin administers a tenant, and operator the whole system.
	acmeAdmin = principal.Principal{Kind: principal.User, ID: "bob", Tenant: "acme", Roles: []string{"admin"}}
	operator  = principal.Principal{Kind: principal.Service, ID: "ops", Roles: []string{"admin"}}

	origin = access.Origin{Method: "GET", Path: "/v1/wallets", TraceID: "t-1"}
)

// fixture is a Guard with its audit log.
type fixture struct {
	*access.Guard
	audit *bytes.Buffer
}

// newGuard returns a Guard of the wallets, the rates, the tenants' query "report" and the shared query "news". If text
// is empty, it has no policies.
func newGuard(t *testing.T, text string) fixture {
	t.Helper()
	audit := &bytes.Buffer{}
	cfg := access.Config{
		Aggregates:    []*aggregates.Type{wallets, rates},
		TenantQueries: []string{"report.read"},
		Logger:        slog.New(slog.NewTextHandler(audit, nil)),
	}
	if text != "" {
		readModels := []policy.ReadModel{{Name: "report"}, {Name: "news"}}
		words, err := policy.NewVocabulary(cfg.Aggregates, readModels...)
		require.NoError(t, err)

		sources := []policy.Source{{Name: "test.cedar", Text: []byte(text)}}
		cfg.Policies, err = policy.New(policy.Config{Vocabulary: words, BuiltIn: sources})
		require.NoError(t, err)
	}

	return fixture{access.NewGuard(cfg), audit}
}

func as(caller principal.Principal) context.Context {
	return principal.NewContext(context.Background(), caller)
}

func wallet(id event.StreamID) event.Address {
	return event.Address{Tenant: "acme", Aggregate: "wallet", Stream: id}
}

// assertDenied expects a denial that the audit log has, and empties the log.
func (f fixture) assertDenied(t *testing.T, err error) {
	t.Helper()
	assert.ErrorIs(t, err, readoptions.ErrDenied)
	assert.Contains(t, f.audit.String(), "code=permission_denied")
	f.audit.Reset()
}

func TestWithoutPoliciesEverythingIsPermitted(t *testing.T) {
	g := newGuard(t, "")
	assert.NoError(t, g.CheckCommand(as(ada), origin, setRate.Type))
	assert.NoError(t, g.CheckAllRows(as(ada), origin, "wallets.read"))
	assert.True(t, g.CanSendTo(ada, pay, wallet("bob"), "bob"))
	assert.True(t, g.CanReadInEveryState(as(ada), wallet("bob")))
	assert.False(t, g.IsHeld(wallet("bob"), "bob"))
	assert.Empty(t, g.audit.String())
}

func TestAnonymousCallersNeedAPolicy(t *testing.T) {
	assert.False(t, newGuard(t, "").PermitsAnonymous())
	assert.False(t, newGuard(t, policies).PermitsAnonymous())
	assert.True(t, newGuard(t, `@id("all") permit (principal is Anonymous, action, resource);`).PermitsAnonymous())
}

func TestTheRolesOfATenantDoNotCountOnSharedData(t *testing.T) {
	g := newGuard(t, policies)
	ctx := as(acmeAdmin)
	assert.NoError(t, g.CheckCommand(ctx, origin, pay.Type))
	for _, action := range []string{"wallets.read", "wallets.history", "report.read"} {
		assert.NoError(t, g.CheckAllRows(ctx, origin, action), action)
	}

	g.assertDenied(t, g.CheckCommand(ctx, origin, setRate.Type))
	for _, action := range []string{"rates.read", "rates.history", "news.read"} {
		g.assertDenied(t, g.CheckAllRows(ctx, origin, action))
	}

	assert.Equal(t, []*aggregates.Type{wallets}, g.ReadableAggregates(ctx))
	assert.Equal(t, []*aggregates.Type{wallets, rates}, g.ReadableAggregates(as(operator)))
}

func TestOnlyTheAuditLogNamesThePolicy(t *testing.T) {
	g := newGuard(t, policies)
	_, err := g.RequireScope(as(blocked), origin, "wallets.read")

	var denied *access.DeniedError
	require.ErrorAs(t, err, &denied)
	assert.NotContains(t, denied.Error()+denied.Detail, "blocked")
	assert.Contains(t, g.audit.String(), "msg=denied principal=user:acme/eve action=wallets.read "+
		"code=permission_denied policy=blocked method=GET path=/v1/wallets traceId=t-1")
}
