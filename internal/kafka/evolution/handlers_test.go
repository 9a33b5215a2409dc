package evolution

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// handlers are Program.Handlers.
type handlers = map[string][]string

func executableWith(t *testing.T, executable string, all handlers, removed ...string) Program {
	program := programWith(t, "account")
	program.Executable = executable
	program.Handlers = all
	program.Removed = removed
	return program
}

func TestMissingHandler(t *testing.T) {
	t.Run("a deletion must be declared, also if an earlier release has lacked the handler", func(t *testing.T) {
		s := newSystem(t)
		one := handlers{"orders": {"Moved:Freeze"}}
		s.start(executableWith(t, "1", one))
		s.start(executableWith(t, "2", handlers{"orders": {"Ordered:Pay", "Moved:Freeze"}}))

		s.requireRefused(executableWith(t, "3", one), `cqrsflow.Removed("orders:Ordered:Pay")`)
		s.start(executableWith(t, "3", one, "orders:Ordered:Pay"))
		s.start(executableWith(t, "1", one)) // a rollback
	})
	t.Run("one of two equal handlers counts", func(t *testing.T) {
		s := newSystem(t)
		s.start(executableWith(t, "1", handlers{"orders": {"Ordered:Pay", "Ordered:Pay"}}))
		s.requireRefused(executableWith(t, "2", handlers{"orders": {"Ordered:Pay"}}), "orders:Ordered:Pay:2 is missing")
		s.requireRefused(executableWith(t, "2", handlers{"orders": nil}), "orders:Ordered:Pay is missing")
	})
	t.Run("a move is refused, also if its consumer is gone", func(t *testing.T) {
		s := newSystem(t)
		s.start(executableWith(t, "1", handlers{"orders": {"Ordered:Pay", "Moved:Freeze"}, "payouts": {"Due:Pay"}}))

		split := handlers{"orders": {"Moved:Freeze"}, "payouts": {"Due:Pay"}, "new": {"Ordered:Pay"}}
		s.requireRefused(executableWith(t, "2", split), "orders:Ordered:Pay has moved to new")
		merged := handlers{"orders": {"Ordered:Pay", "Moved:Freeze", "Due:Pay"}}
		s.requireRefused(executableWith(t, "2", merged), `has moved to orders`)
		s.start(executableWith(t, "2", merged, "payouts"))
	})
	t.Run("a program may lack a whole consumer", func(t *testing.T) {
		s := newSystem(t)
		s.start(executableWith(t, "1", handlers{"orders": {"Ordered:Pay"}, "mails": {"Ordered"}}))
		s.start(executableWith(t, "2", handlers{"mails": {"Ordered"}}))
	})
	t.Run("dev may delete a handler", func(t *testing.T) {
		s := newSystem(t)
		s.start(executableWith(t, "1", handlers{"orders": {"Ordered:Pay", "Moved:Freeze"}}))
		require.NoError(t, s.ForgetStates(t.Context()))
		s.start(executableWith(t, "2", handlers{"orders": {"Moved:Freeze"}}))
	})
}

func TestTheGoldenFileKnowsNoRollbackOfHandlers(t *testing.T) {
	one := executableWith(t, "1", handlers{"orders": {"Moved:Freeze"}})
	two := executableWith(t, "2", handlers{"orders": {"Ordered:Pay", "Moved:Freeze"}})
	var file []Record
	for _, program := range []Program{one, two} {
		problems, missing, err := CheckNext(program, file)
		require.NoError(t, err)
		require.Empty(t, problems)
		file = append(file, missing...)
	}

	two.Executable = "3"
	_, missing, err := CheckNext(two, file)
	require.NoError(t, err)
	assert.Empty(t, missing)

	problems, _, err := CheckNext(one, file)
	require.NoError(t, err)
	require.Len(t, problems, 1)
	assert.Contains(t, problems[0], "orders:Ordered:Pay is missing")
}

func TestNewEventTypesAreNamed(t *testing.T) {
	s := newSystem(t)
	first := programWith(t, "account")
	paid := first.Types[0].Events[0]
	require.Empty(t, s.start(first).Warnings)

	second := programWith(t, "account")
	typ := second.Types[0]
	typ.Events = append(typ.Events, "PaidByCard")
	typ.Appended = typ.Events
	typ.Messages["PaidByCard"] = typ.Messages[paid]
	second.Readers = handlers{
		"projection totals": {paid}, "reactor orders": {paid, "PaidByCard"}, "subscriber mails": {"Other"},
	}

	want := "the aggregate account has the new event type PaidByCard; these consumers of its other events ignore it: " +
		"projection totals"
	assert.Equal(t, []Warning{{newEventSummary, want}}, s.start(second).Warnings)
	assert.Empty(t, s.start(second).Warnings)
}

func TestANewRefusalNeedsAVersion(t *testing.T) {
	s := newSystem(t)
	s.appendEvent("Paid")
	changed := programWith(t, "account")
	changed.Types[0].Refusals = changed.Types[0].Events
	s.requireRefused(changed, "decider.Refusal was added or removed")

	changed.Types[0].Version++
	s.start(changed)
}
