package custom

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// cqrsflow cannot see whether a function Apply removes erased data and deleted streams. So such a projection has
// handlers in On for these two events, whose presence is checked at the start.

// isRemoval reports whether an event type is decider.Forgotten or decider.Deleted.
func isRemoval(eventType string) bool {
	return eventType == personal.ForgottenType || eventType == aggregates.DeletedType
}

func handles(spec projection.Spec, eventType string) bool {
	return slices.ContainsFunc(spec.On, func(h projection.Handler) bool { return h.Event == eventType })
}

// applyWithRemovals calls spec.Apply, and divides the batch after each event that has a handler. A handler thus sees
// the rows of all earlier events, and does not remove those of later ones.
func applyWithRemovals(ctx context.Context, tx pgx.Tx, spec projection.Spec, b *readmodel.Batch) error {
	apply := func(part projection.Batch) error {
		if len(part.Events) == 0 && len(part.Outcomes) == 0 {
			return nil
		}

		part.Gaps = b.Gaps
		return spec.Apply(ctx, tx, &part)
	}

	first := 0
	for i := range b.Events {
		e := &b.Events[i]
		if !handles(spec, e.Type) {
			continue
		}

		end := i
		if spec.Filter == nil || spec.Filter(&e.Envelope) {
			end++
		}

		if err := apply(projection.Batch{Events: b.Events[first:end]}); err != nil {
			return err
		}

		if err := runHandlers(ctx, tx, spec, b.Events[i:i+1]); err != nil {
			return err
		}

		first = i + 1
	}

	rest := projection.Batch{Events: b.Events[first:]}
	for i := range b.Outcomes {
		rest.Outcomes = append(rest.Outcomes, b.Outcomes[i].Public())
	}

	return apply(rest)
}
