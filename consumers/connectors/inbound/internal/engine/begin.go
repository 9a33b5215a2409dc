package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// firstStartTimeout limits the storing of a first start, which also happens after the caller's deadline.
const firstStartTimeout = 2 * time.Second

// Begin stores the first offsets of an inbound that has never read its topic. The error wraps ErrNeedsOperator if the
// inbound has no progress, but may have read the topic before.
//
// With FromEnd, the first call defines which records are new. If that call cannot find the end of the topic, it stores
// what a later call needs to find the records that have been written since.
func (e *Engine) Begin(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	state, err := e.cfg.Store.State(ctx)
	if err == nil && state.Positions != nil {
		return nil
	}

	first := store.FirstStart{Topic: e.cfg.Topic, NewSince: time.Now()}
	if err == nil {
		err = e.storeFirstOffsets(ctx)
	}
	if err == nil || !e.cfg.FromEnd || errors.Is(err, ErrNeedsOperator) {
		return err
	}

	if errors.Is(err, foreigntopic.ErrMissing) {
		first.NewSince = time.Time{}
	}

	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), firstStartTimeout)
	defer cancel()
	if noteErr := e.cfg.Store.NoteFirstStart(ctx, first); noteErr != nil {
		return errors.Join(err, noteErr)
	}

	return errors.Join(err, e.MarkStarted(ctx))
}

func (e *Engine) storeFirstOffsets(ctx context.Context) error {
	found, err := e.inspectState(ctx)
	if err != nil || found.stored.Positions != nil { // Another process may have been faster.
		return err
	}

	// Doubts come before a missing topic, because Begin would otherwise record a first start.
	topicErr := e.inspectTopic(ctx, found)
	if err := cmp.Or(found.problem(e.cfg.Name), topicErr); err != nil {
		return err
	}

	first := store.Progress{TopicID: found.extent.TopicID, Stamp: store.Stamp{Revision: 1}}
	for partition := range found.extent.Starts {
		offset, err := e.firstOffset(ctx, found, partition)
		if err != nil {
			return err
		}

		first.Positions = append(first.Positions, found.extent.positionAt(partition, offset))
	}

	if err := e.cfg.Store.Begin(ctx, first); err != nil {
		return err
	}

	return e.MarkStarted(ctx)
}

func (e *Engine) firstOffset(ctx context.Context, found *inspection, partition int) (int64, error) {
	earlier := found.stored.FirstStart
	switch {
	case !e.cfg.FromEnd:
		return found.extent.Starts[partition], nil
	case earlier.Topic != e.cfg.Topic: // There was no earlier start, or it had a wrong Topic.
		return found.extent.Ends[partition], nil
	case earlier.NewSince.IsZero():
		return found.extent.Starts[partition], nil
	}

	offset, err := e.offsetAtTime(ctx, found.extent, partition, earlier.NewSince)
	if errors.Is(err, event.ErrInvalid) {
		return 0, fmt.Errorf("%w: %w to run `cqrsflow consumer seek %s`, because it could not read the topic at its "+
			"first start: %s", event.ErrConfig, ErrNeedsOperator, e.cfg.Name, err.Error())
	}

	return offset, err
}
