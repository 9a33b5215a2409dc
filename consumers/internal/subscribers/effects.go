package subscribers

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Effects implements consumerinfo.Effects for a subscriber. For a subscriber that this release does not know, only the
// Name is set.
type Effects struct {
	subscriber.Spec
	// Reads contains the event types that the subscriber handles, by log.
	Reads map[string][]string
}

// Describe implements consumerinfo.Effects.
func (e Effects) Describe() consumerinfo.Description {
	description := consumerinfo.Description{
		Name:           e.Name,
		Kind:           consumerinfo.Subscriber,
		IsNameRecorded: true,
		Reads:          e.Reads,
		BeginsAtStart:  e.BeginAt == consumers.Start,
		PassesErasures: e.StoresPersonalData,
		AfterLoss: "If the subscriber " + e.Name + " sends commands, those whose events were lost are not sent " +
			"again.",
	}
	if !e.StoresPersonalData {
		description.Copies = consumerinfo.Copies{
			Place:  "subscribers",
			Item:   e.Name,
			Format: "Subscribers (%s) may have passed the data to other systems, which must erase it themselves.",
		}
	}

	return description
}

// Pending implements consumerinfo.Effects. It reads the checkpoints before the jobs, because events move in that
// direction.
func (e Effects) Pending(ctx context.Context, system consumerinfo.System) (pending consumerinfo.Pending, err error) {
	err = withStore(ctx, system, func(store *postgres.Store) error {
		checkpoints, err := e.readCheckpoints(ctx, system, store)
		if err != nil {
			return err
		}

		for next, checkpoint := range checkpoints {
			next.Offset = checkpoint.Next
			pending.Offsets = append(pending.Offsets, next)
		}

		return e.addJobs(ctx, store, &pending)
	})
	return pending, err
}

// addJobs adds the subscriber's jobs to pending.
func (e Effects) addJobs(ctx context.Context, store *postgres.Store, pending *consumerinfo.Pending) error {
	return jobqueue.EachInput(ctx, store.Pool(), e.Name, func(job jobs.Row) {
		if job.State == jobs.Dropped {
			pending.DroppedInputs = append(pending.DroppedInputs, job.Input)
			return
		}

		pending.Events = append(pending.Events, consumerinfo.PendingEvent{
			Event:     event.Position{Aggregate: job.Log, Partition: job.Partition, Offset: job.Offset},
			IsDue:     job.State == jobs.Waiting,
			IsBlocked: job.State == jobs.Blocked,
			IsReplay:  job.ReadAgain,
		})
	})
}

// storedCheckpoints contains a subscriber's checkpoints by partition.
type storedCheckpoints map[event.Position]postgres.EventCheckpoint

// readCheckpoints returns the checkpoints, except for those of topics that were replaced or have lost events. The
// result is nil only if nothing at all is stored.
func (e Effects) readCheckpoints(
	ctx context.Context, system consumerinfo.System, store *postgres.Store,
) (storedCheckpoints, error) {
	all, err := store.EventCheckpoints(ctx, e.Name, consumerinfo.EffectVersion)
	if err != nil || len(all) == 0 {
		return nil, err
	}

	valid := storedCheckpoints{}
	for _, checkpoint := range all {
		partition := event.Position{Aggregate: checkpoint.Aggregate, Partition: checkpoint.Partition}
		if id, isKnown := system.LogIDs[partition]; !isKnown || id == checkpoint.TopicID {
			valid[partition] = checkpoint
		}
	}

	return valid, nil
}

// PendingAt implements consumerinfo.Effects. The checkpoints in PostgreSQL are exact. The offsets in Kafka follow them
// with a delay and can expire, so a restore from these offsets alone would repeat events.
func (e Effects) PendingAt(
	ctx context.Context, system consumerinfo.System, cut consumerinfo.Cut,
) (consumerinfo.Pending, error) {
	committed, err := system.Admin().FetchOffsets(ctx, e.Describe().Group(system.Prefix))
	if err = cmp.Or(err, committed.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return consumerinfo.Pending{}, fmt.Errorf("%w: read the offsets of %s: %w", event.ErrUnavailable, e.Name, err)
	}

	var pending consumerinfo.Pending
	var checkpoints storedCheckpoints
	if system.Database != nil {
		err = withStore(ctx, system, func(store *postgres.Store) (err error) {
			checkpoints, err = e.readStore(ctx, system, store, &pending)
			return err
		})
		if err != nil {
			return pending, err
		}
	} else if len(committed.Sorted()) > 0 { // Only an unknown consumer gets here, which may be of any kind.
		pending.Omissions = append(pending.Omissions, fmt.Sprintf("the checkpoints and dead letters that %s has in "+
			"PostgreSQL, unless the backup has the setting postgres.url", e.Name))
	}

	isSubscriber := e.Reads != nil
	for _, next := range cut.Partitions() {
		stored, isStored := checkpoints[next]
		offset, isCommitted := committed.Lookup(system.Topics(next.Aggregate).Events, next.Partition)
		isCommitted = isCommitted && offset.At >= 0
		if !isStored && !isCommitted {
			continue
		}

		isSubscriber = isSubscriber || isStored
		lastSeek := topology.Seek{Number: stored.Seek, First: stored.ReplayFirst, From: stored.ReplayEnd}
		resumeAt := stored.Next
		if isCommitted {
			state, hasState := topology.ParseSubscriberState(offset.Metadata)
			if state.Seek.Number > lastSeek.Number { // PostgreSQL has lost the checkpoint.
				lastSeek = state.Seek
			}

			isSubscriber = isSubscriber || hasState
			if resumeAt, err = e.resumeOffset(ctx, system, next, offset.Offset, checkpoints, &pending); err != nil {
				return pending, err
			}
		}

		next.Offset = resumeAt
		pending.Offsets = append(pending.Offsets, next)
		pending.AddReplay(next.Aggregate, next.Partition, lastSeek)
	}

	if !isSubscriber || len(pending.Offsets) == 0 {
		return consumerinfo.Pending{Omissions: pending.Omissions}, nil
	}

	return pending, nil
}

// readStore returns the checkpoints, and adds the jobs to pending.
func (e Effects) readStore(
	ctx context.Context, system consumerinfo.System, store *postgres.Store, pending *consumerinfo.Pending,
) (storedCheckpoints, error) {
	checkpoints, err := e.readCheckpoints(ctx, system, store)
	if checkpoints == nil {
		return nil, err
	}

	if err := e.addJobs(ctx, store, pending); err != nil {
		return nil, err
	}

	// If PostgreSQL has failed over in the meantime, the dead letters belong to earlier checkpoints.
	current, err := e.readCheckpoints(ctx, system, store)
	if err != nil {
		return nil, err
	}

	for partition, earlier := range checkpoints {
		if later, exists := current[partition]; !exists || later.Next < earlier.Next || later.Seek != earlier.Seek {
			return nil, fmt.Errorf("%w: the position of %s has been moved or lost during the backup; repeat the backup",
				event.ErrUnavailable, e.Name)
		}
	}

	return checkpoints, nil
}

// resumeOffset returns the offset at which the subscriber continues in a partition. If PostgreSQL has lost progress, it
// decides as the running subscriber would, and adds an omission to pending where that subscriber would wait for an
// operator.
func (e Effects) resumeOffset(
	ctx context.Context,
	system consumerinfo.System,
	partition event.Position,
	committed kadm.Offset,
	checkpoints storedCheckpoints,
	pending *consumerinfo.Pending,
) (int64, error) {
	stored, hasCheckpoint := checkpoints[partition]
	checkpoint := stored.Next
	latest := max(checkpoint, committed.At)
	state, hasState := topology.ParseSubscriberState(committed.Metadata)
	switch {
	case !hasState:
		return latest, nil
	case hasCheckpoint && state.Seek.Number > stored.Seek:
		return 0, fmt.Errorf("%w: PostgreSQL lacks the last seek of the subscriber %s; resume it or repeat the seek, "+
			"and then repeat the backup", event.ErrUnavailable, e.Name)
	case hasCheckpoint && checkpoint >= state.Checkpoint:
		// The committed offset can be further ahead, while the subscriber repeats events after a failover.
		return checkpoint, nil
	case checkpoint >= state.Checkpoint:
		return latest, nil
	case state.Copied:
		pending.Omissions = append(pending.Omissions,
			fmt.Sprintf("the position of the subscriber %s in the copied log; a restore skips the events "+
				"that it has not handled", e.Name))
		return latest, nil
	case state.DeadLetters == 0:
		return max(checkpoint, min(state.Checkpoint, committed.At)), nil
	}

	repeatFrom := min(max(checkpoint, state.FirstDeadLetter), state.Checkpoint)
	isRecent, err := runner.IsRecentOffset(ctx, system.Client, committed.Topic, partition.Partition, repeatFrom)
	if err != nil || (hasCheckpoint && isRecent) {
		return repeatFrom, err
	}

	pending.Omissions = append(pending.Omissions,
		fmt.Sprintf("up to %d dead letters of the subscriber %s in %s/%d, which PostgreSQL lacks; a "+
			"restore skips their events", state.DeadLetters, e.Name, partition.Aggregate, partition.Partition))
	return latest, nil
}

// withStore calls f with the system's PostgreSQL.
func withStore(ctx context.Context, system consumerinfo.System, f func(*postgres.Store) error) error {
	if system.Pool != nil {
		return f(postgres.ForReading(*system.Pool))
	}

	store, err := postgres.Open(ctx, storeConfig(system))
	if err != nil {
		return err
	}
	defer store.Close()

	return f(store)
}

func storeConfig(system consumerinfo.System) postgres.Config {
	return postgres.Config{
		URL:         system.Database.URL,
		PoolConfig:  system.Database.PoolConfig,
		Connections: system.Database.Connections,
		Prefix:      system.Prefix,
		Logger:      system.Logger,
	}
}

// Resume implements consumerinfo.Effects.
func (e Effects) Resume(progress *consumerinfo.Progress) consumerinfo.Resumption {
	return &resumption{Progress: progress, model: Model(e.Spec), backlogs: map[event.Position]*backlog{}}
}
