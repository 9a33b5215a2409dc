package personaldata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// After `cqrsflow recover`, new events get the offsets of the lost events. A checkpoint from before the loss can
// therefore be beyond a Forgotten event that its consumer has never seen.

// recoveredLogs contains the current ID (topology.Recovery.LogID) of each partition with personal data that has lost
// events. It is empty in most systems.
type recoveredLogs map[event.Position][16]byte

// isOutdated reports whether a checkpoint is from before a loss of events.
func (r recoveredLogs) isOutdated(checkpoint consumerserver.Checkpoint) bool {
	id, isRecovered := r[event.Position{Aggregate: checkpoint.Aggregate, Partition: checkpoint.Partition}]
	return isRecovered && checkpoint.Source == readmodel.Events && checkpoint.TopicID != id
}

func (s service) readRecoveredLogs(ctx context.Context) (recoveredLogs, error) {
	prefix := s.Settings.General.Prefix
	recoveries, err := topology.ReadRecoveries(ctx, s.Client, prefix)
	if err != nil || len(recoveries) == 0 {
		return nil, err
	}

	recovered := recoveredLogs{}
	for _, log := range s.Program.PersonalLogs() {
		topic := topology.TopicsOf(prefix, log).Events
		listed, err := s.Consumers.Kafka.ListTopics(ctx, topic)
		if err := errors.Join(err, listed.Error()); err != nil {
			return nil, fmt.Errorf("%w: describe %s: %w", event.ErrUnavailable, topic, err)
		}

		for number := range listed[topic].Partitions {
			if recovery := recoveries.Of(log, number); recovery.LostAt(topic) > 0 {
				partition := event.Position{Aggregate: log, Partition: number}
				recovered[partition] = recovery.LogID(topic, listed[topic].ID)
			}
		}
	}

	return recovered, nil
}

// lostEventRemainders names the consumers that may have passed on events which a restore or a recovery has removed from
// the log. Nothing tells whose data these events had, so the result is the same for all targets.
func (s service) lostEventRemainders(ctx context.Context) ([]Remainder, error) {
	prefix := s.Settings.General.Prefix
	recoveries, err := topology.ReadRecoveries(ctx, s.Client, prefix)
	if err != nil {
		return nil, err
	}

	var logs []string
	var lastLoss int64
	for _, log := range s.Program.PersonalLogs() {
		for partition, recovery := range recoveries {
			generation := max(recovery.Restored, recovery.LostAt(topology.TopicsOf(prefix, log).Events))
			if strings.HasPrefix(partition, log+"/") && generation > 0 {
				logs = append(logs, log)
				lastLoss = max(lastLoss, generation)
			}
		}
	}

	// The copies that reactors have made are in streams, where an erasure finds them.
	passesDataOn := func(c consumerinfo.Description) bool { return !copiesData(c) && c.ReadsAny(logs...) }
	var names []string
	for _, consumer := range s.effectConsumers(passesDataOn) {
		names = append(names, consumer.Name)
	}

	if len(names) == 0 {
		return nil, nil
	}

	return []Remainder{{
		Place: placeLostEvents,
		Description: fmt.Sprintf("The log was restored or recovered at %s, and may have lost events with the data. "+
			"No erasure reaches the copies of such events. Look for the data in the systems of these consumers, and "+
			"remove it by hand: %s.", time.UnixMilli(lastLoss).UTC().Format(time.RFC3339), strings.Join(names, ", ")),
	}}, nil
}

// awaitRebuildAfterLoss waits until the active version of a read model is not from before a loss of events. Such a
// version looks complete, but can have events that the log lacks. If ctx ends first, the result is false.
func (s service) awaitRebuildAfterLoss(ctx context.Context, name string) (bool, error) {
	recovered, err := s.readRecoveredLogs(ctx)
	if err != nil || len(recovered) == 0 {
		return err == nil, err
	}

	index, err := s.Consumers.ReadModel(name)
	if err != nil {
		return false, err
	}

	return pollUntil(ctx, func() (bool, error) {
		checkpoints, err := activeCheckpoints(ctx, index)
		return err == nil && !slices.ContainsFunc(checkpoints, recovered.isOutdated), err
	})
}

// activeCheckpoints returns the checkpoints of a consumer's active version, or nil if it has no such version.
func activeCheckpoints(ctx context.Context, consumer *consumerserver.Versioned) ([]consumerserver.Checkpoint, error) {
	versions, err := consumer.Store.Versions(ctx)
	if err != nil {
		return nil, err
	}

	for _, version := range versions {
		if version.State == operator.VersionActive {
			return consumer.Store.Checkpoints(ctx, version.Number)
		}
	}

	return nil, nil
}
