package evolution

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
)

// programWith returns a program for the role "command" that has aggregate types with these names.
func programWith(t *testing.T, names ...string) Program {
	result := Program{Decides: true}
	for _, name := range names {
		typ := firstRelease().types(t)[0]
		typ.Name = name
		result.Types = append(result.Types, typ)
	}

	return result
}

func (s *system) start(p Program) Result {
	s.t.Helper()
	result, err := s.Record(s.t.Context(), p)
	require.NoError(s.t, err)
	return result
}

func (s *system) requireRefused(p Program, want string) {
	s.t.Helper()
	_, err := s.Record(s.t.Context(), p)
	require.ErrorIs(s.t, err, event.ErrConfig)
	require.ErrorContains(s.t, err, want)
}

func TestMissingAggregateType(t *testing.T) {
	const missing = "the aggregate type account has events"

	t.Run("a rename is refused in every role", func(t *testing.T) {
		s := newSystem(t)
		s.appendEvent("Paid")
		renamed := programWith(t, "wallet")
		s.requireRefused(renamed, missing)
		renamed.Decides = false
		s.requireRefused(renamed, missing)
	})
	t.Run("a removal must be declared", func(t *testing.T) {
		s := newSystem(t)
		s.appendEvent("Paid")
		s.start(programWith(t, "account", "card"))
		reduced := programWith(t, "card")
		s.requireRefused(reduced, `cqrsflow.Removed("account")`)
		reduced.Removed = []string{"account"}
		require.Empty(t, s.start(reduced).Warnings)
	})
	t.Run("a program that decides no commands may have only some types", func(t *testing.T) {
		s := newSystem(t)
		s.appendEvent("Paid")
		s.start(programWith(t, "account", "card"))
		client := programWith(t, "card")
		client.Decides = false
		_, err := s.Check(t.Context(), client)
		require.NoError(t, err)
	})
	t.Run("a type may be renamed until it has events", func(t *testing.T) {
		s := newSystem(t)
		s.start(programWith(t, "wallet"))
		s.requireStarts(firstRelease())
		s.appendEvent("Paid")
		s.requireRefused(programWith(t, "wallet"), missing)
	})
	t.Run("a rollback gets a warning, and the next release must decide", func(t *testing.T) {
		s := newEmptySystem(t)
		s.start(programWith(t, "card"))
		s.start(programWith(t, "card", "account"))
		s.appendEvent("Paid")
		want := []Warning{{Summary: rollbackSummary, Detail: "the aggregate type account is missing"}}
		require.Equal(t, want, s.start(programWith(t, "card")).Warnings)
		s.requireRefused(programWith(t, "card", "wallet"), missing)
	})
	t.Run("a member with events cannot leave its boundary", func(t *testing.T) {
		s := newEmptySystem(t)
		inBoundary := func(names ...string) Program {
			p := programWith(t, names...)
			for _, typ := range p.Types {
				typ.Boundary = "bank"
			}

			return p
		}
		s.start(inBoundary("account", "card"))
		s.appendEventTo("bank", "Paid")
		s.requireRefused(inBoundary("wallet", "card"), missing)
		reduced := inBoundary("card")
		reduced.Removed = []string{"account"}
		s.requireRefused(reduced, "--without-aggregate account")
	})
}

func TestAllProblemsAreReportedAtOnce(t *testing.T) {
	s := newEmptySystem(t)
	s.Writing = func(context.Context) (bool, error) { return true, nil }
	s.start(programWith(t, "account", "card", "loan"))
	s.appendEvent("Paid")

	changed := programWith(t, "card", "loan")
	for _, typ := range changed.Types {
		typ.Retired = []string{"Paid"}
	}

	s.requireRefused(changed, "the aggregate card")
	s.requireRefused(changed, "the aggregate loan")
	s.requireRefused(changed, "the aggregate type account has events")
}

func TestReplacedConsumer(t *testing.T) {
	s := newSystem(t)
	withSubscribers := func(names ...string) Program {
		p := programWith(t, "account")
		p.Consumers = map[string][]string{"subscriber": names}
		return p
	}
	s.start(withSubscribers("mails", "audit"))
	s.requireRefused(withSubscribers("letters", "audit"), "the subscriber mails is missing, and letters is new")

	s.start(withSubscribers("audit")) // a removal alone needs no declaration
	replaced := withSubscribers("letters", "audit")
	s.requireRefused(replaced, `cqrsflow.Removed("mails")`)
	replaced.Removed = []string{"mails"}
	s.start(replaced)
	rollback := s.start(withSubscribers("audit", "mails"))
	require.Len(t, rollback.Warnings, 1)
	require.Contains(t, rollback.Warnings[0].Detail, "has run letters in its place")
}

func TestNewLogs(t *testing.T) {
	s := newEmptySystem(t)
	require.Empty(t, s.start(programWith(t, "account")).NewLogs, "the first release may find restored events")
	require.Equal(t, []string{"card"}, s.start(programWith(t, "account", "card")).NewLogs)
	require.Equal(t, []string{"card"}, s.start(programWith(t, "account", "card")).NewLogs, "a second process")
	require.Equal(t, []string{"loan"}, s.start(programWith(t, "account", "card", "loan")).NewLogs)
	require.Empty(t, s.start(programWith(t, "account", "card")).NewLogs, "a rollback")
}
