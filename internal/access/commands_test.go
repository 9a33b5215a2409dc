package access_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheEarlyCheckDeniesOnlyWhatNoStatePermits(t *testing.T) {
	g := newGuard(t, policies)
	assert.NoError(t, g.CheckCommand(as(ada), origin, pay.Type))
	assert.True(t, g.CanSend(ada, pay.Type))

	g.assertDenied(t, g.CheckCommand(as(anonymous), origin, pay.Type))
	assert.False(t, g.CanSend(anonymous, pay.Type))
}

func TestCanSendToUsesTheState(t *testing.T) {
	g := newGuard(t, policies)
	assert.True(t, g.CanSendTo(ada, pay, wallet("kid"), "ada"), "the guardian")
	assert.False(t, g.CanSendTo(ada, pay, wallet("kid"), "bob"), "a stranger")
	assert.True(t, g.CanSendTo(ada, invite, wallet("kid"), "bob"), "a command that can assign the relation")
	assert.False(t, g.CanSendTo(ada, pay, wallet("kid"), 7), "a relation that panics")
}

func TestALegalHoldCoversOnlyItsStream(t *testing.T) {
	g := newGuard(t, policies+`@id("hold") forbid (principal, action, resource == PersonalData::"acme/wallet/ada");`)
	assert.True(t, g.IsHeld(wallet("ada"), "nobody"))
	assert.False(t, g.IsHeld(wallet("bob"), "nobody"), "a missing permit is no hold")

	elsewhere := wallet("ada")
	elsewhere.Tenant = "globex"
	assert.False(t, g.IsHeld(elsewhere, "nobody"))
}

func TestAnonymousMaySendCountsOnlyPublicCommands(t *testing.T) {
	const permit = `@id("open") permit (principal is Anonymous, action == Action::%q, resource);`
	assert.True(t, newGuard(t, fmt.Sprintf(permit, pay.Type)).AnonymousMaySend())
	assert.False(t, newGuard(t, fmt.Sprintf(permit, setRate.Type)).AnonymousMaySend())
}
