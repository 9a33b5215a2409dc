package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Two versions can only be compared if they have applied the same events. After `migrate`, the active version keeps
// following the log, while nothing updates the new one. So the new version catches up with a snapshot of the active
// one. It keeps these events, which it would have to apply before the switch anyway.

// aligner brings the version that is being built to the position of the active version.
type aligner struct {
	manager    *Versions
	store      *Store
	model      readmodel.ReadModel
	projection readmodel.Projection
	base       runner.Config
	// logs are the names of the logs that the new version reads.
	logs             []string
	client           *kgo.Client
	active, building rebuild.Version
}

// newAligner returns an error that wraps event.ErrInvalid unless this release has built a version of the projection
// that is waiting for the deployment. The caller must close the aligner's client.
func (s *Store) newAligner(ctx context.Context, projection readmodel.Projection, base runner.Config) (*aligner, error) {
	name := projection.Model.Name()
	if slices.Contains(projection.Sources, readmodel.Outcomes) {
		return nil, fmt.Errorf("%w: %s reads the outcomes of commands, which expire, so it cannot be compared",
			event.ErrInvalid, name)
	}

	cfg, err := runner.ConfigOf(projection, base)
	if err != nil {
		return nil, err
	}

	a := &aligner{store: s, model: projection.Model, projection: projection, base: base}
	a.logs = slices.Sorted(maps.Keys(cfg.Aggregates))
	if a.manager, err = s.Versions(projection.Model); err != nil {
		return nil, err
	}

	versions, err := a.manager.Versions(ctx)
	if err != nil {
		return nil, err
	}

	a.active, _ = rebuild.Of(versions, operator.VersionActive)
	a.building, _ = rebuild.Of(versions, operator.VersionBuilding)
	switch own := projection.Model.SchemaVersion(); {
	case !a.active.IsFilled:
		return nil, fmt.Errorf("%w: readers see no complete version of %s, so there is nothing to compare with",
			event.ErrInvalid, name)
	case a.active.SchemaVersion == own:
		return nil, fmt.Errorf("%w: readers already see this release's version of %s; run this with a release that "+
			"raises its version number, after `cqrsflow migrate` and before the deployment", event.ErrInvalid, name)
	case a.building.SchemaVersion != own || a.building.StorageID == "":
		return nil, fmt.Errorf("%w: this release has not built its version of %s; run `cqrsflow migrate` first, "+
			"while the projection is not paused", event.ErrInvalid, name)
	}

	a.client, err = kafkaclient.New(base.Client...)
	return a, err
}

// align returns snapshots of both versions with the same events. The caller must close them.
func (a *aligner) align(ctx context.Context, progress func(done, total int64)) (active, building *Snapshot, err error) {
	// As in Verify, most events are applied before the snapshot is taken, because it slows down the writers.
	earlier, err := a.snapshot(ctx, a.active)
	if err != nil {
		return nil, nil, err
	}

	earlier.Close(ctx)
	if err := a.catchUp(ctx, earlier.Ends, progress); err != nil {
		return nil, nil, err
	}

	if active, err = a.snapshot(ctx, a.active); err != nil {
		return nil, nil, err
	}

	if building, err = a.snapshotAt(ctx, active.Ends); err != nil {
		active.Close(ctx)
		return nil, nil, err
	}

	return active, building, nil
}

// snapshot takes a snapshot of a version, which must still be in the same state.
func (a *aligner) snapshot(ctx context.Context, version rebuild.Version) (*Snapshot, error) {
	return a.store.openSnapshot(ctx, a.model, func(versions []rebuild.Version) (int, error) {
		if current, _ := rebuild.Of(versions, version.State); current.Number != version.Number {
			return 0, fmt.Errorf("%w: the new version of %s was deployed or cancelled during the comparison",
				event.ErrInvalid, a.model.Name())
		}

		return version.Number, nil
	})
}

// snapshotAt takes a snapshot of the new version at the checkpoints of the active version.
func (a *aligner) snapshotAt(ctx context.Context, ends []rebuild.Checkpoint) (*Snapshot, error) {
	if err := a.catchUp(ctx, ends, func(int64, int64) {}); err != nil {
		return nil, err
	}

	snapshot, err := a.snapshot(ctx, a.building)
	if err != nil {
		return nil, err
	}

	// Another process may have changed the version meanwhile.
	missing, err := a.missing(ctx, ends, snapshot.Ends)
	if err == nil && len(missing) > 0 {
		err = fmt.Errorf("%w: the new version of %s has moved back; compare it again",
			event.ErrUnavailable, a.model.Name())
	}
	if err != nil {
		snapshot.Close(ctx)
		return nil, err
	}

	return snapshot, nil
}

// catchUp fills the new version up to the checkpoints of the active version.
func (a *aligner) catchUp(ctx context.Context, ends []rebuild.Checkpoint, progress func(done, total int64)) error {
	reached, err := a.manager.Checkpoints(ctx, a.building.Number)
	if err != nil {
		return err
	}

	if err := a.checkOtherLogs(ctx, ends, reached); err != nil {
		return err
	}

	missing, err := a.missing(ctx, ends, reached)
	if err != nil || len(missing) == 0 {
		return err
	}

	var skipped int64 // the total of fill begins at the start of the log
	starts := byPartition(reached)
	for _, end := range missing {
		skipped += starts[partitionKeyOf(end)].Next
	}

	return a.manager.fill(ctx, a.projection, a.base, a.building.Number, missing, func(done, total int64) {
		progress(done, total-skipped)
	})
}

// missing returns the checkpoints of the active version (ends) that the new version has not reached. It fails if the
// new version has events that the active version lacks, because it cannot go back.
func (a *aligner) missing(ctx context.Context, ends, reached []rebuild.Checkpoint) ([]rebuild.Checkpoint, error) {
	activeAt := byPartition(ends)
	for _, checkpoint := range reached {
		end, exists := activeAt[partitionKeyOf(checkpoint)]
		if exists && end.TopicID != checkpoint.TopicID {
			return nil, fmt.Errorf("%w: the log %s was replaced or recovered between the two versions of %s, so they "+
				"cannot be compared; rebuild the active version first",
				event.ErrInvalid, checkpoint.Aggregate, a.model.Name())
		}
		if !hasRead(ends, checkpoint.Aggregate) {
			continue
		}

		// The active version does not store its checkpoint after a transaction marker, so the offsets can differ.
		isAhead, err := a.hasEvents(ctx, checkpoint.Aggregate, checkpoint.Partition, end.Next, checkpoint.Next)
		if err != nil {
			return nil, err
		}
		if isAhead {
			return nil, fmt.Errorf("%w: the new version of %s has events of %s/%d that the active version has not "+
				"applied; compare them when the active version has caught up, and neither `cqrsflow migrate` nor "+
				"another process of this release is running",
				event.ErrUnavailable, a.model.Name(), checkpoint.Aggregate, checkpoint.Partition)
		}
	}

	return slices.DeleteFunc(beyond(ends, reached), func(end rebuild.Checkpoint) bool {
		return !slices.Contains(a.logs, end.Aggregate)
	}), nil
}

// checkOtherLogs fails if the new version lacks events of a log that the active version has never read. Such a log has
// no position to catch up with. Applying only the other logs would change the order of the events for good.
func (a *aligner) checkOtherLogs(ctx context.Context, ends, reached []rebuild.Checkpoint) error {
	starts := byPartition(reached)
	for _, log := range a.logs {
		if hasRead(ends, log) {
			continue
		}

		topic := topology.TopicsOf(a.base.Prefix, log).Events
		_, logEnds, err := partitionlog.Bounds(ctx, kadm.NewClient(a.client), topic)
		if err != nil {
			return err
		}

		for partition, end := range logEnds[topic] {
			start := starts[partitionKey{log, readmodel.Events, partition}]
			isBehind, err := a.hasEvents(ctx, log, partition, start.Next, end.Offset)
			if err != nil {
				return err
			}
			if isBehind {
				return fmt.Errorf("%w: only the new version of %s reads %s, which has got events since `cqrsflow "+
					"migrate`, so the versions have no common position; repeat both commands while %[3]s gets no "+
					"events", event.ErrUnavailable, a.model.Name(), log)
			}
		}
	}

	return nil
}

// hasRead reports whether there is a checkpoint for any partition of a log.
func hasRead(checkpoints []rebuild.Checkpoint, log string) bool {
	return slices.ContainsFunc(checkpoints, func(c rebuild.Checkpoint) bool { return c.Aggregate == log })
}

// hasEvents reports whether a partition of a log has events in the range of offsets [from, to).
func (a *aligner) hasEvents(ctx context.Context, log string, partition int32, from, to int64) (bool, error) {
	topic := topology.TopicsOf(a.base.Prefix, log).Events
	span := partitionlog.Span{Topic: topic, Partition: partition, From: from, To: to}
	return partitionlog.Find(ctx, a.client, span, func(rec *kgo.Record) bool { return rec.Attrs.IsTransactional() })
}
