//go:build integration || full

package rebuild_test

import (
	"context"
	"testing"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

func checkpointAt(next int64, topic byte) []rebuild.Checkpoint {
	return []rebuild.Checkpoint{{Aggregate: "order", Source: readmodel.Events, TopicID: [16]byte{topic}, Next: next}}
}

func logEnds(start, end int64) []runner.End {
	return []runner.End{
		{Partition: readmodel.Partition{Aggregate: "order", Source: readmodel.Events}, Start: start, End: end},
	}
}

func TestCaughtUp(t *testing.T) {
	for name, c := range map[string]struct {
		ends       []runner.End
		old, fresh []rebuild.Checkpoint
		missing    int64
		want       bool
	}{
		"nothing is known":                {nil, nil, nil, 0, false},
		"empty log":                       {logEnds(0, 0), nil, nil, 0, true},
		"nothing of the log":              {logEnds(0, 5), nil, nil, 0, false},
		"all of the log":                  {logEnds(0, 5), nil, checkpointAt(5, 1), 0, true},
		"where the old one is":            {logEnds(0, 50), checkpointAt(5, 1), checkpointAt(5, 1), 0, true},
		"behind the old one":              {logEnds(0, 50), checkpointAt(5, 1), checkpointAt(4, 1), 0, false},
		"behind, but near":                {logEnds(0, 50), checkpointAt(5, 1), checkpointAt(3, 1), 2, true},
		"before the old one":              {logEnds(0, 50), checkpointAt(5, 1), checkpointAt(7, 1), 0, true},
		"the old one is beyond the end":   {logEnds(0, 5), checkpointAt(50, 1), checkpointAt(5, 1), 0, true},
		"the old one read another log":    {logEnds(0, 50), checkpointAt(5, 2), checkpointAt(5, 1), 0, false},
		"the log's beginning was removed": {logEnds(5, 5), checkpointAt(3, 1), nil, 0, true},
	} {
		if got := rebuild.CaughtUp(c.ends, c.old, c.fresh, c.missing); got != c.want {
			t.Errorf("%s: got %v, want the opposite", name, got)
		}
	}
}

// If the log loses records that the new version has read at the moment of the switch, the switch does not happen.
func TestAwaitLooksAtTheLogAgain(t *testing.T) {
	for _, end := range []int64{10, 5} {
		calls := 0
		ends := func(context.Context) ([]runner.End, error) {
			calls++
			if calls == 1 {
				return logEnds(0, 8), nil
			}

			return logEnds(0, end), nil
		}
		ok, err := rebuild.Await(t.Context(), ends, checkpointAt(8, 1),
			func(context.Context) ([]rebuild.Checkpoint, error) {
				return checkpointAt(9, 1), nil
			})
		if err != nil || ok != (end == 10) {
			t.Errorf("the log ends at %d: %v, %v, want true only if it ends at 10", end, ok, err)
		}
	}
}

func TestProgress(t *testing.T) {
	if done, total := rebuild.Progress(logEnds(10, 30), checkpointAt(15, 1)); done != 5 || total != 20 {
		t.Errorf("got %d of %d, want 5 of 20", done, total)
	}

	if done, total := rebuild.Progress(logEnds(10, 30), checkpointAt(500, 1)); done != 20 || total != 20 {
		t.Errorf("got %d of %d, want 20 of 20", done, total)
	}
}
