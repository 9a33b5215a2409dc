package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/merge"
)

// open creates the reader, unless the inbound must wait for an operator.
func (in *intake) open(ctx context.Context) error {
	if err := in.Begin(ctx); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if _, err := in.lease.Progress(ctx); err != nil { // From now on, the lease notices if the revision goes back.
		return err
	}

	found, err := in.inspectState(ctx)
	if err != nil {
		return err
	}

	if len(found.doubts) == 0 && !in.isVerified() {
		in.lastLoss = found.lastLoss
		close(in.verified)
	}

	err = in.inspectTopic(ctx, found)
	in.hasTopic.Store(err == nil && found.extent.TopicID == found.stored.TopicID)
	if err != nil {
		return err
	}

	if err := found.problem(in.cfg.Name); err != nil {
		return errors.Join(err, in.keepTransientGaps(ctx, found))
	}

	if found.repeats {
		in.cfg.Log.Warn("PostgreSQL has lost recent progress; reading these records again, which has no second effect",
			"stored", formatOffsets(found.stored.Progress),
			"committed", formatOffsets(found.group.progressIn(in.cfg.Topic)))
	}

	// The last seek may have failed to write its number, or Kafka may have deleted the number after some days.
	if found.seekCount < found.stored.Interventions {
		if err := in.writeSeekCount(ctx, found.stored.Interventions); err != nil {
			return err
		}
	}

	// No record may have an effect before the group shows that this inbound has begun.
	if err := in.copyProgress(ctx); err != nil {
		return err
	}

	in.committed = found.stored.Progress
	in.reader = merge.NewReader(in.client, in.cfg.Topic, in.committed.TopicID, in.committed.Positions)
	return nil
}

// keepTransientGaps marks the stored positions whose gaps would disappear when their partitions grow.
func (in *intake) keepTransientGaps(ctx context.Context, found *inspection) error {
	if len(found.doubts) > 0 {
		return nil
	}

	positions := slices.Clone(found.stored.Positions)
	for partition, gap := range found.gaps {
		if gap.isTransient {
			positions[partition].Epoch = lostEpoch
		}
	}

	if slices.Equal(positions, found.stored.Positions) {
		return nil
	}

	return in.lease.Commit(ctx, positions, nil)
}
