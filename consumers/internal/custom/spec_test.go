package custom

import (
	"context"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

func TestFromSpecImplementsOptionalInterfaces(t *testing.T) {
	apply := func(context.Context, pgx.Tx, *projection.Batch) error { return nil }
	for _, spec := range []projection.Spec{
		{Name: "on"},
		{Name: "on_parallel", Parallel: true},
		{Name: "on_durable", Durable: true},
		{Name: "apply", Apply: apply},
		{Name: "apply_parallel", Apply: apply, Parallel: true},
		{Name: "apply_parallel_durable", Apply: apply, Parallel: true, Durable: true},
	} {
		t.Run(spec.Name, func(t *testing.T) {
			model := FromSpec(spec)
			if got := readmodel.IsParallel(model); got != spec.Parallel {
				t.Errorf("Parallel: got %t, want %t", got, spec.Parallel)
			}

			if got := readmodel.IsDurable(model); got != spec.Durable {
				t.Errorf("Durable: got %t, want %t", got, spec.Durable)
			}

			want := spec.Apply == nil && !spec.Durable
			if _, got := model.(readmodel.Queued); got != want {
				t.Errorf("Queued: got %t, want %t", got, want)
			}
		})
	}
}

func TestApplyReceivesEventsOutcomesAndGaps(t *testing.T) {
	var got projection.Batch
	projection := ProjectionOf(projection.Spec{
		Outcomes: true,
		Apply: func(_ context.Context, _ pgx.Tx, b *projection.Batch) error {
			got = *b
			return nil
		},
	})
	if !slices.Equal(projection.Sources, []readmodel.Source{readmodel.Events, readmodel.Outcomes}) {
		t.Errorf("got the sources %v, want events and outcomes", projection.Sources)
	}

	afterGap := event.Recorded{Envelope: event.Envelope{Stream: "o-1", Version: 3}}
	err := projection.Model.Apply(t.Context(), nil, &readmodel.Batch{
		Events:   []event.Recorded{afterGap},
		Outcomes: make([]wire.Outcome, 2),
		Gaps:     map[event.StreamKey]bool{afterGap.Key(): true},
	})
	if err != nil {
		t.Fatal(err)
	}

	if len(got.Events) != 1 || len(got.Outcomes) != 2 {
		t.Errorf("got %d events and %d outcomes, want 1 and 2", len(got.Events), len(got.Outcomes))
	}

	if follows, err := got.Follows(&afterGap, 1); !follows || err != nil {
		t.Errorf("Follows across a permitted gap: got %t, %v, want true", follows, err)
	}
}
