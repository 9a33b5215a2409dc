package load

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/internal/testkit/lending"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// TestImport in package cli covers the other cases, on a running system.

func twoCredits(t *testing.T) (*run, *sentEntry) {
	t.Helper()
	file, err := table.Open(strings.NewReader("id\n1\n"), table.Options{Columns: []string{"id"}})
	require.NoError(t, err)
	defer file.Close()

	credit := imports.Command{Stream: "a", Body: &lendingv1.Book{}}
	planned := plan.New("")
	defer planned.Close()
	require.NoError(t, planned.Add(t.Context(), file, plan.Config{
		Spec: imports.Spec{
			Name:     "credits",
			Key:      func(row *imports.Row) string { return row.Text("id") },
			Commands: func([]*imports.Row) ([]imports.Command, error) { return []imports.Command{credit, credit}, nil },
		},
		Types:      []*aggregates.Type{aggregates.MustTypeOf(lending.Accounts)},
		EventBytes: 1 << 20,
	}))

	entry := &sentEntry{results: make([]result, 2)}
	for entry.Entry, err = range planned.Entries() {
		require.NoError(t, err)
	}

	return &run{Config: Config{Plan: planned}, report: newReport(planned)}, entry
}

// The processor recognizes an ID only for the same sender.
func TestACommandIsNotSentAgainAfterTheSystemHasGotItsFirstKey(t *testing.T) {
	r, entry := twoCredits(t)
	r.IsSigned = true

	repeated, fresh := r.divide(entry, effects{{entry.Commands[0].ID, "account", "a"}: false})
	assert.Empty(t, repeated)
	assert.Equal(t, []int{1}, fresh)
	assert.Equal(t, notCompared, entry.results[0].kind)
}

func TestRepetitionsAfterTheWindowCountAsNotCompared(t *testing.T) {
	r, entry := twoCredits(t)
	entry.results[0] = resultOf(&wire.Outcome{Kind: event.Accepted, Replayed: true, Uncompared: true})
	entry.results[1] = resultOf(&wire.Outcome{Kind: event.Accepted, Replayed: true})

	assert.Empty(t, r.report.add(entry))
	assert.Equal(t, 2, r.report.Before)
	assert.Equal(t, 1, r.report.Uncompared)
	assert.True(t, r.report.IsComplete())
}
