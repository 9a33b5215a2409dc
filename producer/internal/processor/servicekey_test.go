package processor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The authorizer permits everything, so each denial comes from the rules for service keys.
func TestServiceKeys(t *testing.T) {
	system := keyring(t, secret.GenerateText("system"))
	keyText := secret.GenerateText("billing-1")
	key, err := signature.ParseServiceKey(keyText)
	require.NoError(t, err)

	services, err := signature.ParseServices(keyText+";service=billing;roles=clerk", system)
	require.NoError(t, err)

	l := newTestEnv(t, 1)
	l.typ.Commands = append(l.typ.Commands, aggregates.Command{Type: "account.v1.withdraw", Name: "withdraw"})
	authorizer := &fakeAuthorizer{decide: allowAll}
	reported := make(chan string, 10)
	l.startProcessor(func(c *Config) {
		c.Hooks.CausedRefused = func(_, code string) { reported <- code }
		c.Principals = system
		c.Services = services
		c.Authorize = authorizer
	})
	publisher := l.publisher()
	signedByService := func(operation string) wire.Command {
		c := command("alice", operation)
		c.ID = transport.NewCommandID()
		c.Aggregate = "account"
		require.NoError(t, key.Sign("", &c, record.JSON, amount(1)))
		return c
	}

	t.Run("the policies see the configured principal", func(t *testing.T) {
		outcome := l.do(publisher, signedByService("deposit"), amount(1))
		require.Equal(t, event.Accepted, outcome.Kind)
		require.Equal(t, "service:billing", outcome.Principal)
		require.Equal(t, []string{"clerk"}, authorizer.all()[0].Principal.Roles)
	})

	t.Run("a failure is reported, because the service may never read the outcome", func(t *testing.T) {
		revokedKey, err := signature.ParseServiceKey(secret.GenerateText("revoked"))
		require.NoError(t, err)

		revoked := signedByService("deposit")
		require.NoError(t, revokedKey.Sign("", &revoked, record.JSON, amount(1)))
		l.do(publisher, revoked, amount(1))
		l.do(publisher, signedByService("withdraw"), amount(1))
		l.do(publisher, signedByService("deposit"), amount(1)) // its outcome arrives after the hook was called

		require.Len(t, reported, 2)
		require.Equal(t, wire.CodePrincipalInvalid, <-reported)
		require.Equal(t, wire.CodePermissionDenied, <-reported)
	})

	t.Run("only the application sends internal commands", func(t *testing.T) {
		outcome := l.do(publisher, signedByService("withdraw"), amount(1))
		require.Equal(t, wire.CodePermissionDenied, outcome.Code)
		require.Contains(t, outcome.Message, "only the application can send an internal command")

		outcome = l.do(publisher, command("alice", "withdraw"), amount(1))
		require.Equal(t, wire.CodePermissionDenied, outcome.Code, "an unsigned command")

		own := signed(t, system, ada, time.Now(), command("alice", "withdraw"), amount(1))
		require.Equal(t, event.Accepted, l.do(publisher, own, amount(1)).Kind)
	})

	t.Run("the key does not sign in the application's format", func(t *testing.T) {
		admin := principal.Principal{Kind: principal.User, ID: "root", Roles: []string{"admin"}}
		forged := signed(t, keyring(t, keyText), admin, time.Now(), command("alice", "deposit"), amount(1))
		require.Equal(t, wire.CodePrincipalInvalid, l.do(publisher, forged, amount(1)).Code)
	})

	t.Run("a forged cause leaves no dead letter", func(t *testing.T) {
		forged := signedByService("deposit")
		forged.Cause = wire.Cause{Reactor: "purchases", Event: event.Position{Aggregate: "account"}, Count: 1}
		outcome := l.do(publisher, forged, amount(1))
		require.Equal(t, wire.CodePrincipalInvalid, outcome.Code)
		require.Empty(t, l.committedRecords(accountTopics.DeadLetters))
	})
}

// Otherwise the holder of one tenant's key could use the permissions of anonymous callers in all tenants.
func TestAnUnsignedCommandReachesNoTenant(t *testing.T) {
	l := newTestEnv(t, 1)
	l.typ.Tenanted = true
	l.startProcessor(func(c *Config) {
		c.Principals = keyring(t, secret.GenerateText("system"))
		c.Authorize = &fakeAuthorizer{decide: allowAll}
	})

	unsigned := command("alice", "deposit")
	unsigned.Tenant = "globex"
	outcome := l.do(l.publisher(), unsigned, amount(1))
	require.Equal(t, event.Denied, outcome.Kind)
	require.Contains(t, outcome.Message, "an unsigned command cannot name a tenant")
}

// A copy of a signed record must have no effect where the window does not know the original.
func TestASignatureIsOnlyForItsLog(t *testing.T) {
	t.Parallel()
	keys := keyring(t, secret.GenerateText("system"))
	keyText := secret.GenerateText("billing-1")
	serviceKey, err := signature.ParseServiceKey(keyText)
	require.NoError(t, err)

	services, err := signature.ParseServices(keyText+";service=billing", keys)
	require.NoError(t, err)

	now := time.Now()
	byApplication := command("alice", "deposit")
	byApplication.ID = "c-1"
	byApplication.Aggregate = "account"
	byService := byApplication
	signer := signature.Signer{Keys: keys, Prefix: "p1", As: ada}
	require.NoError(t, signer.Sign(&byApplication, record.JSON, amount(1)))
	require.NoError(t, serviceKey.Sign("p1", &byService, record.JSON, amount(1)))

	// All records arrive a minute after they were signed.
	rec := &kgo.Record{Value: amount(1)}
	received := now.Add(time.Minute)
	restoredAfter := func(d time.Duration) *topology.Recovery {
		return &topology.Recovery{Restored: now.Add(d).UnixMilli()}
	}
	for name, tc := range map[string]struct {
		prefix, aggregate string
		recovery          *topology.Recovery
		want              error
	}{
		"its own topic":                   {"p1", "account", nil, nil},
		"another aggregate type":          {"p1", "visit", nil, signature.ErrSignature},
		"another prefix":                  {"p2", "account", nil, signature.ErrSignature},
		"restored before the signing":     {"p1", "account", restoredAfter(-time.Second), nil},
		"restored after the signing":      {"p1", "account", restoredAfter(50 * time.Second), signature.ErrExpired},
		"restored with a clock far ahead": {"p1", "account", restoredAfter(time.Hour), nil},
	} {
		for sender, cmd := range map[string]wire.Command{"application": byApplication, "service": byService} {
			t.Run(name+"/"+sender, func(t *testing.T) {
				t.Parallel()
				part := scratchPartition(t)
				part.topics = topology.TopicsOf(tc.prefix, tc.aggregate)
				part.recovery = tc.recovery
				cmd.Aggregate = tc.aggregate

				s := commandHandler{auth: authChecker{keys: keys, services: services}}
				require.NoError(t, s.verifySender(part, rec, &cmd, record.JSON, received))
				require.ErrorIs(t, s.scratch.sender.verifyErr, tc.want)
				require.Equal(t, tc.want == nil, cmd.Principal != "", "whether the command has a principal")
			})
		}
	}
}
