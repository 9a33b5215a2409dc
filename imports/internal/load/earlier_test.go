package load

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// TestImport in package cli covers the other cases, on a running system.

func twoCredits() (*run, *sentEntry) {
	planned := &plan.Plan{Rows: 1, Commands: 2, Targets: map[string]*aggregates.Type{"Credit": {Name: "purse"}}}
	entry := &plan.Entry{
		Places:   []table.Place{{Line: 2}},
		Commands: []plan.Command{{ID: "0", Type: "Credit", Stream: "a"}, {ID: "1", Type: "Credit", Stream: "a"}},
	}
	return &run{Config: Config{Plan: planned}, report: newReport(planned)},
		&sentEntry{Entry: entry, results: make([]result, 2)}
}

// The processor recognizes an ID only for the same sender.
func TestACommandIsNotSentAgainAfterTheSystemHasGotItsFirstKey(t *testing.T) {
	r, entry := twoCredits()
	r.IsSigned = true

	repeated, fresh := r.divide(entry, effects{{"0", "purse", "a"}: false})
	assert.Empty(t, repeated)
	assert.Equal(t, []int{1}, fresh)
	assert.Equal(t, notCompared, entry.results[0].kind)
}

func TestRepetitionsAfterTheWindowCountAsNotCompared(t *testing.T) {
	r, entry := twoCredits()
	entry.results[0] = resultOf(&wire.Outcome{Kind: event.Accepted, Replayed: true, Uncompared: true})
	entry.results[1] = resultOf(&wire.Outcome{Kind: event.Accepted, Replayed: true})

	assert.Empty(t, r.report.add(entry))
	assert.Equal(t, 2, r.report.Before)
	assert.Equal(t, 1, r.report.Uncompared)
	assert.True(t, r.report.IsComplete())
}
