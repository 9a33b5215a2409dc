package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// A subscriber with neither a checkpoint nor an offset looks new. But Kafka deletes the offsets of a group that has
// been stopped for a week, and PostgreSQL can be lost or restored at the same time. The process that notices the loss
// marks such subscribers, which then wait for a seek instead of starting at their BeginAt or at an outdated checkpoint.

// markUnplaced marks the subscribers that have no offsets. Call it before a loss of PostgreSQL is recorded.
func (g *Groups) markUnplaced(ctx context.Context) error {
	for _, definition := range g.cfg.Definitions {
		if definition.Subscriber == nil {
			continue
		}

		name := definition.Subscriber.Name
		group := consumerinfo.GroupID(g.Prefix, name, consumerinfo.EffectVersion)
		offsets, err := g.Kafka.FetchOffsets(ctx, group)
		if err := cmp.Or(err, offsets.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return fmt.Errorf("%w: read the offsets of %s: %w", event.ErrUnavailable, group, err)
		}
		if len(offsets) > 0 {
			continue
		}

		if err := g.States.MarkUnplaced(ctx, name); err != nil {
			return err
		}
	}

	return nil
}

// unplacedCheck returns the runner's Config.UnplacedAt for a subscriber.
func (g *Groups) unplacedCheck(subscriber string) func(context.Context) (time.Time, error) {
	return func(ctx context.Context) (time.Time, error) {
		if err := g.checkDatabase(ctx); err != nil {
			return time.Time{}, err
		}

		state, err := g.States.Read(ctx)
		if err != nil {
			return time.Time{}, err
		}

		return state.Unplaced[subscriber], nil
	}
}
