package access_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
)

func TestSomeRowsAreNotAllRows(t *testing.T) {
	g := newGuard(t, policies)
	scope, err := g.RequireScope(as(ada), origin, "wallets.history")
	require.NoError(t, err)
	assert.Equal(t, policy.Related("ada", "owner"), scope)
	g.assertDenied(t, g.CheckAllRows(as(ada), origin, "wallets.history"))

	_, err = g.RequireScope(as(ada), origin, "rates.read")
	g.assertDenied(t, err)
}

func TestAPolicyForEveryoneCoversAnonymousCallersOnlyInPublicQueries(t *testing.T) {
	g := newGuard(t, `@id("all") permit (principal, action == Action::"news.read", resource);`)
	const isPublic = true
	scope, err := g.RequireScopeOfQuery(as(anonymous), origin, "news.read", isPublic)
	require.NoError(t, err)
	assert.True(t, scope.IsAll())

	_, err = g.RequireScopeOfQuery(as(anonymous), origin, "news.read", !isPublic)
	g.assertDenied(t, err)
	_, err = g.RequireScopeOfQuery(as(anonymous), origin, "rates.read", isPublic)
	g.assertDenied(t, err)
}

func TestNoMemberOfATenantIsAnOperator(t *testing.T) {
	for _, text := range []string{"", `@id("all") permit (principal, action, resource);`} {
		g := newGuard(t, text)
		assert.NoError(t, g.CheckOperator(as(operator), origin, "pipeline.read"))
		g.assertDenied(t, g.CheckOperator(as(acmeAdmin), origin, "pipeline.read"))
	}

	g := newGuard(t, policies)
	withoutRoles := principal.Principal{Kind: principal.Service, ID: "billing"}
	g.assertDenied(t, g.CheckOperator(as(withoutRoles), origin, "pipeline.read"))
}

func TestCanReadInEveryStateUsesOnlyTheID(t *testing.T) {
	g := newGuard(t, policies)
	assert.True(t, g.CanReadInEveryState(as(ada), wallet("ada")))
	assert.False(t, g.CanReadInEveryState(as(ada), wallet("kid")), "only the state names the guardian")
	assert.False(t, g.CanReadInEveryState(as(operator), event.Address{Aggregate: "unknown", Stream: "1"}))
}

func TestWhoSeesTheTargetOfATransaction(t *testing.T) {
	g := newGuard(t, policies)
	for name, test := range map[string]struct {
		aggregate string
		target    event.StreamID
		sender    string
		want      bool
	}{
		"the event is in the target":      {"wallet", "kid", "user:bob", true},
		"the caller has sent it":          {"wallet", "bob", "user:ada", true},
		"the caller may read the target":  {"wallet", "ada", "user:bob", true},
		"another user's transaction":      {"wallet", "bob", "user:bob", false},
		"another type with the same ID":   {"rate", "kid", "user:bob", false},
		"a namesake outside the tenant":   {"rate", "usd", "user:ada", false},
		"the caller, outside the tenant":  {"rate", "usd", "user:acme/ada", true},
		"a type that callers cannot read": {"unknown", "1", "user:ada", false},
	} {
		t.Run(name, func(t *testing.T) {
			envelope := &event.Envelope{Aggregate: "wallet", Stream: "kid", Principal: test.sender}
			envelope.Transaction.Aggregate = test.aggregate
			envelope.Transaction.Stream = test.target
			assert.Equal(t, test.want, g.CanSeeTarget(as(ada), envelope))
		})
	}
}

func TestOnlyWholeHistoriesAreVisible(t *testing.T) {
	g := newGuard(t, policies)
	names, err := g.VisibleHistories(as(acmeAdmin), origin)
	require.NoError(t, err)
	assert.Equal(t, []string{"wallet"}, names)

	_, err = g.VisibleHistories(as(ada), origin)
	g.assertDenied(t, err)

	_, err = g.VisibleHistories(as(operator), origin)
	assert.ErrorIs(t, err, event.ErrNoTenant)
}
