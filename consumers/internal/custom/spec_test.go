package custom

import (
	"context"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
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

func TestAHandlerBesideApplyRunsBetweenTheEvents(t *testing.T) {
	var calls []string
	spec := projection.Spec{
		Filter: func(e *event.Envelope) bool { return e.Stream != "filtered" },
		Apply: func(_ context.Context, _ pgx.Tx, b *projection.Batch) error {
			for _, e := range b.Events {
				calls = append(calls, "apply "+string(e.Stream))
			}

			return nil
		},
		On: []projection.Handler{projection.On(func(_ *pgx.Batch, e *event.Recorded, _ *decider.Forgotten) {
			calls = append(calls, "erase "+string(e.Stream))
		})},
	}
	ordinary := func(stream event.StreamID) event.Recorded {
		return event.Recorded{Envelope: event.Envelope{Stream: stream}}
	}
	erasure := func(stream event.StreamID) event.Recorded {
		return event.Recorded{
			Envelope: event.Envelope{Stream: stream, Type: personal.ForgottenType},
			Body:     &decider.Forgotten{},
		}
	}
	events := []event.Recorded{ordinary("a"), erasure("b"), erasure("filtered"), ordinary("c")}
	resolved := ProjectionOf(spec)

	assert.True(t, resolved.Filter(&events[2].Envelope), "the filter must not hide an erasure")
	require.NoError(t, resolved.Model.Apply(t.Context(), nil, &readmodel.Batch{Events: events}))
	assert.Equal(t, []string{"apply a", "apply b", "erase b", "erase filtered", "apply c"}, calls)
}
