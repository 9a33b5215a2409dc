package processor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// strictCodec is the codec of a release whose rules refuse every amount.
type strictCodec struct{ accountCodec }

func (strictCodec) ValidateCommand(any) []event.FieldError {
	return []event.FieldError{{Field: "amount", Message: "is too large"}}
}

// outdatedCodec is the codec of a release that knows none of the recorded events.
type outdatedCodec struct{ accountCodec }

func (outdatedCodec) DecodeEvent(*event.Envelope) (any, error) { return nil, event.ErrUnknownType }

func TestARetryGetsItsOutcomeAlthoughANewCommandIsRefused(t *testing.T) {
	t.Parallel()
	for code, refuse := range map[string]func(*Config){
		wire.CodeInvalid:            func(c *Config) { c.Types[0].Codec = strictCodec{} },
		wire.CodeRejectedByOperator: func(c *Config) { c.Reject = []string{"account/carol"} },
		wire.CodeStreamTooNew: func(c *Config) {
			c.Types[0].Codec = outdatedCodec{}
			c.Types[0].Version++ // discards the stored state
		},
	} {
		t.Run(code, func(t *testing.T) {
			l := newTestEnv(t, 1)
			_, stop := l.startProcessor()
			p := l.publisher()
			deposit := command("carol", "deposit")
			deposit.ID = "key-1"
			first := l.do(p, deposit, amount(3))
			stop()
			l.startProcessor(refuse)

			retried := l.do(p, deposit, amount(3))

			require.Equal(t, event.Accepted, retried.Kind)
			require.Equal(t, first.Events, retried.Events)
			require.Equal(t, code, l.do(p, command("carol", "deposit"), amount(3)).Code, "another ID")
			require.Equal(t, code, l.do(p, deposit, amount(4)).Code, "another body")
			deposit.ID = `"key-1"`
			require.Equal(t, first.Events, l.do(p, deposit, amount(3)).Events, "the ID in quotes")
		})
	}
}

func TestTheNextReleaseCarriesOutARepetitionOnce(t *testing.T) {
	t.Parallel()
	for code, outdate := range map[string]func(*Config){
		wire.CodeStreamTooNew: func(c *Config) {
			c.Types = []*aggregates.Type{accountType()} // the next processor keeps the original
			c.Types[0].Codec = outdatedCodec{}
			c.Types[0].Version++ // discards the stored state
		},
		wire.CodePoliciesDiffer: func(c *Config) {
			c.Authorize = &fakeAuthorizer{decide: denyAll}
			c.PoliciesChecksum = func() string { return "old" }
		},
	} {
		t.Run(code, func(t *testing.T) {
			l := newTestEnv(t, 1)
			_, stop := l.startProcessor()
			p := l.publisher()
			l.do(p, command("carol", "deposit"), amount(1))
			stop()
			deposit := command("carol", "deposit")
			deposit.ID = "key-1"
			deposit.Policies = "new"

			_, stop = l.startProcessor(outdate)
			early := l.do(p, deposit, amount(3))
			stop()
			require.Equal(t, code, early.Code)
			require.True(t, early.IsReleaseMismatch())

			l.startProcessor()
			repeated := l.do(p, deposit, amount(3))
			require.True(t, repeated.HasAppended(), "got %+v", repeated)
			again := l.do(p, deposit, amount(3))
			require.True(t, again.Replayed)
			require.EqualValues(t, 2, again.Version)
		})
	}
}

func TestADenialIsFinalUnlessThePoliciesDiffer(t *testing.T) {
	byPolicies := Denial{Code: wire.CodePermissionDenied}
	for name, test := range map[string]struct {
		denial   Denial
		policies string
	}{
		"the same policies":         {byPolicies, "own"},
		"a sender without policies": {byPolicies, ""},
		"an internal command":       {Denial{Code: wire.CodePermissionDenied, Reason: "it is internal"}, "other"},
		"a forged signature":        {Denial{Code: wire.CodePrincipalInvalid}, "other"},
	} {
		var h commandHandler
		h.auth.checksum = func() string { return "own" }
		h.scratch.denial = test.denial
		var outcome wire.Outcome
		h.setDenial(&wire.Command{Policies: test.policies}, &outcome)
		require.Equal(t, test.denial.Code, outcome.Code, name)
	}
}

func TestOnlyAVerifiedClientIsAnsweredWithoutTheState(t *testing.T) {
	var s commandHandler
	require.True(t, s.mayAnswerWithoutState(&wire.Command{}), "without permissions, nobody needs a name")

	s.auth.authorize = struct{ Authorizer }{} // is never called
	require.True(t, s.mayAnswerWithoutState(&wire.Command{Principal: "carol"}))
	require.False(t, s.mayAnswerWithoutState(&wire.Command{}), "anonymous senders share their command IDs")
	require.False(t, s.mayAnswerWithoutState(&wire.Command{Principal: "mails", SourceTime: time.Now()}), "a consumer")

	s.scratch.sender.verifyErr = errCopiedRecord
	require.False(t, s.mayAnswerWithoutState(&wire.Command{Principal: "carol"}), "the signature is not valid")
}
