package audit

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestOutcomesAreComparedWithEvents(t *testing.T) {
	eventOf := func(command int64) *event.Envelope {
		return &event.Envelope{Type: "Paid", Version: 1, Offset: command, CommandOffset: command, LastOfCommand: true}
	}
	rejected := func(command int64) wire.Outcome {
		return wire.Outcome{Kind: event.Rejected, Offset: command, CommandOffset: command}
	}
	accepted := func(command int64) wire.Outcome {
		refs := []event.Ref{eventOf(command).Ref()}
		return wire.Outcome{Kind: event.Accepted, Offset: command, CommandOffset: command, Events: refs}
	}

	const end = 10
	for name, test := range map[string]struct {
		events   []int64
		outcomes []wire.Outcome
		start    int64
		want     string
	}{
		"agreement":         {events: []int64{0, 2}, outcomes: []wire.Outcome{accepted(0), rejected(1), accepted(2)}},
		"expired outcomes":  {events: []int64{0, 1}, outcomes: []wire.Outcome{accepted(1)}, start: 1},
		"a running command": {events: []int64{end}, outcomes: []wire.Outcome{accepted(end + 1)}},
		"lost events":       {outcomes: []wire.Outcome{accepted(0)}, want: "lacks its events"},
		"a lost outcome":    {events: []int64{1}, outcomes: []wire.Outcome{rejected(0)}, want: "no outcome"},
		"a false rejection": {events: []int64{0}, outcomes: []wire.Outcome{rejected(0)}, want: "it is rejected"},
		"two decisions":     {outcomes: []wire.Outcome{rejected(0), rejected(0)}, want: "decided twice"},
	} {
		t.Run(name, func(t *testing.T) {
			report := &Report{Counts: map[Source]int64{}}
			check := outcomeCheck{report: report, eventsEnd: end, outcomesEnd: end}
			check.start = func() int64 { return test.start }
			check.outcomes = newCursor(func(yield func(*wire.Outcome, error) bool) {
				for _, outcome := range test.outcomes {
					if !yield(&outcome, nil) {
						return
					}
				}
			})
			defer check.outcomes.stop()
			for _, command := range test.events {
				check.compare(eventOf(command))
			}

			check.skipTo(math.MaxInt64)
			if test.want == "" {
				assert.Empty(t, report.Differences)
				return
			}

			require.Len(t, report.Differences, 1)
			assert.Contains(t, report.Differences[0].Detail, test.want)
		})
	}
}
