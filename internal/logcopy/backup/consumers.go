package backup

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/reactors"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/topology"
)

// consumerVersion is the version of every reactor and subscriber. Only projections have other versions.
const consumerVersion = 1

// recordSubscribers records the progress of subscribers: step 1 in the package documentation. It must run before the
// cut. An event would otherwise count as handled, although the cut lacks the command that its handler has sent.
func (t *incrementWriter) recordSubscribers(ctx context.Context) (err error) {
	if t.endsBeforeCut, err = t.listOffsets(ctx, t.admin.ListCommittedOffsets); err != nil {
		return err
	}

	t.Subscribers = map[string]runner.Pending{}
	for _, s := range t.Program.Subscribers {
		progress, _, err := t.subscriberProgress(ctx, s.Name)
		if err != nil {
			return err
		}
		if len(progress.Offsets) > 0 { // A subscriber without offsets has never run.
			t.Subscribers[s.Name] = progress
		}
	}

	unknown, err := t.unknownConsumers(ctx)
	if err != nil {
		return err
	}

	t.Others = map[string]runner.Pending{}
	for _, name := range unknown {
		progress, isSubscriber, err := t.subscriberProgress(ctx, name)
		if err != nil {
			return err
		}
		if isSubscriber {
			t.Others[name] = progress
		}
	}

	return nil
}

// recordConsumers records the pending work of all reactors: step 4 in the package documentation.
func (t *incrementWriter) recordConsumers(ctx context.Context) error {
	if err := t.recordLostPositions(ctx); err != nil {
		return err
	}

	t.Reactors = map[string]runner.Pending{}
	for _, r := range t.Program.Reactors {
		progress, err := t.reactorProgress(ctx, r.Name)
		if err != nil {
			return err
		}

		t.Reactors[r.Name] = progress
		missing := t.partitionsWithoutOffset(progress, r.Wants)
		if t.isRecovered && len(missing) > 0 && !slices.Contains(t.LostPositions, r.Name) {
			t.noteOmission(fmt.Sprintf("the position of the reactor %s in %d partitions, because it waits for "+
				"a seek; a restore treats it as new there", r.Name, len(missing)))
		}
	}

	if err := t.recordPauses(ctx); err != nil {
		return err
	}

	if err := t.recordNewSubscribers(ctx); err != nil {
		return err
	}

	return t.recordUnknownConsumers(ctx)
}

// recordPauses records the paused consumers. A restore would otherwise let them do what their pauses prevent.
func (t *incrementWriter) recordPauses(ctx context.Context) error {
	state, err := consumerstate.New(t.client, t.kafka, t.prefix).Read(ctx)
	if err == nil {
		t.Pauses = state.Pauses
	}

	return err
}

// partitionsWithoutOffset returns the partitions that a consumer reads, but has no offset in.
func (t *incrementWriter) partitionsWithoutOffset(
	progress runner.Pending, wants map[string][]string,
) (missing []*partitionState) {
	for _, p := range t.Partitions {
		isInPartition := func(at event.Position) bool { return at == p.at(at.Offset) }
		if _, reads := wants[p.Log]; reads && !slices.ContainsFunc(progress.Offsets, isInPartition) {
			missing = append(missing, p)
		}
	}

	return missing
}

// recordNewSubscribers adds the partitions that subscribers have begun to read during the cut. After a restore, a
// subscriber would otherwise begin at the end, and skip the events since its first start.
func (t *incrementWriter) recordNewSubscribers(ctx context.Context) error {
	for _, s := range t.Program.Subscribers {
		progress := t.Subscribers[s.Name]
		missing := t.partitionsWithoutOffset(progress, s.Projection.Wants)
		if s.BeginAt == consumers.Start || len(missing) == 0 {
			continue
		}

		afterCut, _, err := t.subscriberProgress(ctx, s.Name)
		if err != nil {
			return err
		}

		stillMissing := t.partitionsWithoutOffset(afterCut, s.Projection.Wants)
		for _, p := range missing {
			if !slices.Contains(stillMissing, p) {
				end := t.endsBeforeCut.of(t.topics(p.Log).Events, p.Partition)
				progress.Offsets = append(progress.Offsets, p.at(end))
				t.Subscribers[s.Name] = progress
			}
		}
	}

	return nil
}

// recordLostPositions records the reactors and outbound topics that have lost their offsets. A restore would
// otherwise treat them as new, and repeat or skip their events.
func (t *incrementWriter) recordLostPositions(ctx context.Context) error {
	t.LostPositions = nil
	shared := reactors.Config{
		Prefix:     t.prefix,
		Client:     t.kafka,
		Admin:      t.client,
		Aggregates: t.Program.ByName(),
		Logger:     t.Logger,
	}
	for _, definition := range t.Program.Reactors {
		reactor, err := reactors.New(definition.Configure(shared))
		if err != nil {
			return err
		}

		lost, err := reactor.HasLostPosition(ctx)
		if err != nil {
			return err
		}
		if lost {
			t.LostPositions = append(t.LostPositions, definition.Name)
		}
	}

	return nil
}

// hasLostPosition reports whether the source of the restore is a backup in which a reactor or an outbound topic had
// lost its offsets.
func (r *Restorer) hasLostPosition(name string) bool {
	return r.lastManifest != nil && slices.Contains(r.lastManifest.LostPositions, name)
}

// recordUnknownConsumers records the progress of the consumers that exist in Kafka but not in this release of the
// application. They may belong to another release. Without their progress, a restore with that release would repeat or
// skip their work. recordSubscribers has recorded the subscribers among them.
func (t *incrementWriter) recordUnknownConsumers(ctx context.Context) error {
	names, err := t.unknownConsumers(ctx)
	if err != nil {
		return err
	}

	for _, name := range names {
		if _, isSubscriber := t.Others[name]; isSubscriber {
			continue
		}

		progress, err := t.reactorProgress(ctx, name)
		if err != nil {
			return err
		}
		if len(progress.Offsets) > 0 {
			t.Others[name] = progress
		}
	}

	return nil
}

// unknownConsumers returns the names of the consumers that have a group under the prefix, but are not in the
// application.
func (t *incrementWriter) unknownConsumers(ctx context.Context) ([]string, error) {
	groups, err := t.admin.ListGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: list the consumer groups: %w", event.ErrUnavailable, err)
	}

	var known []string
	for _, r := range t.Program.Reactors {
		known = append(known, r.Name)
	}

	for _, c := range t.Program.Consumers(t.Settings) {
		known = append(known, c.Model.Name())
	}

	// Reactors and subscribers always have the version 1. Their names contain no dot, so a group with a further dot
	// belongs to a system with a longer prefix.
	pattern := regexp.MustCompile(`^` + regexp.QuoteMeta(t.prefix) + `\.([a-z][a-z0-9_]{0,40})\.v1$`)
	var names []string
	for _, group := range groups.Groups() {
		match := pattern.FindStringSubmatch(group)
		if match != nil && !slices.Contains(known, match[1]) {
			names = append(names, match[1])
		}
	}

	return names, nil
}

// reactorProgress returns a reactor's pending work. It checks all logs, because the running release may read events
// from more logs, and send commands to more logs, than this release does.
func (t *incrementWriter) reactorProgress(ctx context.Context, name string) (runner.Pending, error) {
	decided := map[event.Position]int64{}
	wants := map[string][]string{}
	for _, c := range t.copiers {
		decided[c.at(0)] = c.nextCommand
		wants[c.Log] = nil
	}

	reactor, err := reactors.New(reactors.Config{
		Name:       name,
		Prefix:     t.prefix,
		Client:     t.kafka,
		Admin:      t.client,
		Aggregates: t.Program.ByName(),
		Wants:      wants,
		Targets:    t.Program.Names(),
		React:      func(*event.Recorded) ([]reactors.Command, error) { return nil, nil }, // never called
		Logger:     t.Logger,
	})
	if err != nil {
		return runner.Pending{}, err
	}

	return reactor.Pending(ctx, decided)
}

// subscriberProgress reads a subscriber's offsets, and then its dead letters. The checkpoints in PostgreSQL are exact.
// The offsets in Kafka follow them with a delay and can expire, so a restore from these offsets alone would repeat
// events. isSubscriber is false if the consumer has neither checkpoints nor the offsets of a subscriber.
func (t *incrementWriter) subscriberProgress(
	ctx context.Context, name string,
) (progress runner.Pending, isSubscriber bool, err error) {
	committed, err := requireAll(t.admin.FetchOffsets(ctx, runner.GroupID(t.prefix, name, consumerVersion)))
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return progress, false, fmt.Errorf("%w: read the offsets of %s: %w", event.ErrUnavailable, name, err)
	}

	checkpoints := map[event.Position]pgstore.EventCheckpoint{}
	if t.Settings.Has("postgres.url") {
		err = t.withStore(ctx, func(store *pgstore.Store) (err error) {
			progress.Events, err = t.readSubscriberStore(ctx, store, name, checkpoints)
			if err == nil && len(checkpoints) > 0 {
				progress.Dropped, err = store.Dropped(ctx, name)
			}

			return err
		})
		if err != nil {
			return progress, false, err
		}
	} else if len(committed.Sorted()) > 0 { // Only an unknown consumer gets here, which may be of any kind.
		t.noteOmission(fmt.Sprintf("the checkpoints and dead letters that %s has in PostgreSQL, "+
			"unless the backup has the setting postgres.url", name))
	}

	isSubscriber = len(checkpoints) > 0
	for _, p := range t.Partitions {
		stored, isStored := checkpoints[p.at(0)]
		lastSeek := topology.Seek{Number: stored.Seek, First: stored.ReplayFirst, From: stored.ReplayEnd}
		next := stored.Next
		offset, isCommitted := committed.Lookup(t.topics(p.Log).Events, p.Partition)
		if isCommitted && offset.At >= 0 {
			state, hasState := topology.ParseSubscriberState(offset.Metadata)
			if state.Seek.Number > lastSeek.Number { // PostgreSQL has lost the checkpoint.
				lastSeek = state.Seek
			}

			isSubscriber = isSubscriber || hasState
			if next, err = t.resumeOffset(ctx, name, p, offset.Offset, stored, isStored); err != nil {
				return progress, false, err
			}
		} else if !isStored {
			continue
		}

		progress.Offsets = append(progress.Offsets, p.at(next))
		progress.AddReplay(p.Log, p.Partition, lastSeek)
	}

	return progress, isSubscriber, nil
}

// resumeOffset returns the offset at which a subscriber continues in a partition. If PostgreSQL has lost progress, it
// decides as the running subscriber would, and reports an omission where that subscriber would wait for an operator.
func (t *incrementWriter) resumeOffset(
	ctx context.Context, name string, p *partitionState, committed kadm.Offset, stored pgstore.EventCheckpoint,
	hasCheckpoint bool,
) (int64, error) {
	checkpoint := stored.Next
	latest := max(checkpoint, committed.At)
	state, hasState := topology.ParseSubscriberState(committed.Metadata)
	switch {
	case !hasState:
		return latest, nil
	case hasCheckpoint && state.Seek.Number > stored.Seek:
		return 0, fmt.Errorf("%w: PostgreSQL lacks the last seek of the subscriber %s; resume it or repeat the seek, "+
			"and then repeat the backup", event.ErrUnavailable, name)
	case hasCheckpoint && checkpoint >= state.Checkpoint:
		// The committed offset can be further ahead, while the subscriber repeats events after a failover.
		return checkpoint, nil
	case checkpoint >= state.Checkpoint:
		return latest, nil
	case state.Copied:
		t.noteOmission(fmt.Sprintf("the position of the subscriber %s in the copied log; a restore skips the events "+
			"that it has not handled", name))
		return latest, nil
	case state.DeadLetters == 0:
		return max(checkpoint, min(state.Checkpoint, committed.At)), nil
	}

	repeatFrom := max(checkpoint, state.FirstDeadLetter)
	isRecent, err := runner.IsRecentOffset(ctx, t.client, committed.Topic, p.Partition, repeatFrom)
	if err != nil || (hasCheckpoint && isRecent) {
		return repeatFrom, err
	}

	t.noteOmission(fmt.Sprintf("up to %d dead letters of the subscriber %s in %s/%d, which PostgreSQL lacks; a "+
		"restore skips their events", state.DeadLetters, name, p.Log, p.Partition))
	return latest, nil
}

// readSubscriberStore returns a subscriber's dead letters and waiting events. It also adds the subscriber's checkpoints
// to byPartition.
func (t *incrementWriter) readSubscriberStore(
	ctx context.Context, store *pgstore.Store, name string, byPartition map[event.Position]pgstore.EventCheckpoint,
) ([]runner.PendingEvent, error) {
	checkpoints, err := store.EventCheckpoints(ctx, name, consumerVersion)
	if err != nil || len(checkpoints) == 0 {
		return nil, err
	}

	unfinished, err := store.Unfinished(ctx, name)
	if err != nil {
		return nil, err
	}

	// If PostgreSQL has failed over in the meantime, the dead letters belong to earlier checkpoints.
	later, err := store.EventCheckpoints(ctx, name, consumerVersion)
	if err != nil {
		return nil, err
	}

	for _, checkpoint := range checkpoints {
		isIntact := func(c pgstore.EventCheckpoint) bool {
			isSamePartition := c.Aggregate == checkpoint.Aggregate && c.Partition == checkpoint.Partition
			return isSamePartition && c.Next >= checkpoint.Next && c.Seek == checkpoint.Seek
		}
		if !slices.ContainsFunc(later, isIntact) {
			return nil, fmt.Errorf("%w: the position of %s has been moved or lost during the backup; repeat the backup",
				event.ErrUnavailable, name)
		}

		at := event.Position{Aggregate: checkpoint.Aggregate, Partition: checkpoint.Partition}
		if checkpoint.TopicID == t.logIDs[at] { // Ignore checkpoints of topics that were replaced.
			byPartition[at] = checkpoint
		}
	}

	return unfinished, nil
}
