package topology

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// Recover lets roles continue with the remaining data after the log has lost data. It finds the topics that were
// deleted and recreated, and the partitions that end before a consumer group's committed offset. Some losses show only
// in a role's local store. The operator lists these in declaredLosses, as "TOPIC" or "TOPIC/PARTITION". Declaring an
// intact partition loses no data: everything that was built from the partition is rebuilt.
//
// Recover begins a new generation (see Recovery.Generation) for each partition that lost data, and removes the consumer
// groups' offsets in that partition. It returns the losses. If nothing was lost, it changes nothing.
//
// No role may be running. Recover returns event.ErrConfig if a group under the prefix has members or if a topic is
// missing. Do not start any role until Recover has succeeded. It is safe to call Recover again.
func (t *Topology) Recover(ctx context.Context, declaredLosses ...string) ([]Loss, error) {
	find := func(seen *observed, aggregate string, topics Topics, committed *groupOffsets) ([]Loss, error) {
		losses := append(seen.losses(aggregate, topics), seen.truncations(aggregate, topics, committed)...)
		for _, text := range declaredLosses {
			loss, err := t.parseLoss(seen, text)
			if err != nil {
				return nil, err
			}

			if loss.Aggregate == aggregate && !slices.ContainsFunc(losses, loss.isPartOf) {
				losses = append(losses, loss)
			}
		}

		return losses, nil
	}
	return t.recover(ctx, find)
}

// isPartOf reports whether other affects every partition that l affects.
func (l Loss) isPartOf(other Loss) bool {
	if l.Topic != other.Topic {
		return false
	}
	if l.Partition == nil {
		return other.Partition == nil
	}

	return other.Affects(*l.Partition)
}

// RecoverCopy is Recover for topics that a mirror has copied. Copied records get new offsets, which do not match the
// offsets in local stores, snapshots, checkpoints, events and outcomes. All topics therefore count as lost. The
// commands that are in the log now count as decided, because their events have been copied: deciding a command twice
// would be worse than not deciding it.
func (t *Topology) RecoverCopy(ctx context.Context) ([]Loss, error) {
	return t.recover(ctx, func(_ *observed, aggregate string, topics Topics, _ *groupOffsets) (losses []Loss, _ error) {
		for _, name := range topics.logs() {
			losses = append(losses, Loss{Aggregate: aggregate, Topic: name})
		}

		return losses, nil
	})
}

// recover implements Recover and RecoverCopy. It calls findLosses for each aggregate type, and begins a new generation
// for each partition that has lost data.
func (t *Topology) recover(
	ctx context.Context,
	findLosses func(*observed, string, Topics, *groupOffsets) ([]Loss, error),
) ([]Loss, error) {
	if err := t.CheckIdle(ctx); err != nil {
		return nil, err
	}

	seen, err := t.observe(ctx, skipSettings)
	if err != nil {
		return nil, err
	}

	previous, err := ReadRecoveries(ctx, t.client, t.cfg.Prefix)
	if err != nil {
		return nil, err
	}

	var allLosses []Loss
	for _, aggregate := range t.aggregates {
		topics := TopicsOf(t.cfg.Prefix, aggregate)
		fail := func(err error) ([]Loss, error) { return allLosses, fmt.Errorf("recover %s: %w", aggregate, err) }
		if absent := seen.missing(topics); len(absent) > 0 {
			return fail(fmt.Errorf("%w: missing topics: %s; run `cqrsflow topology apply` first",
				event.ErrConfig, strings.Join(absent, ", ")))
		}

		committed, err := t.readGroupOffsets(ctx, topics.logs())
		if err != nil {
			return fail(err)
		}

		losses, err := findLosses(seen, aggregate, topics, committed)
		if err != nil {
			return fail(err)
		}
		if len(losses) == 0 {
			continue
		}

		if _, problem := seen.partitions(aggregate, topics); problem != "" {
			return fail(fmt.Errorf("%w: %s", event.ErrConfig, problem))
		}

		if t.CheckLosses != nil {
			if err := t.CheckLosses(ctx, losses); err != nil {
				return fail(err)
			}
		}

		// The dead-letter topic records the replays of reactors. Its loss needs only a new record of the topics, unless
		// a reactor has unread events, which may belong to a replay.
		logLosses := slices.Clone(losses)
		if !committed.hasUnreadEvents(topics.Events) {
			logLosses = slices.DeleteFunc(logLosses, func(l Loss) bool { return l.Topic == topics.DeadLetters })
		}

		recoveries := seen.recoveries(aggregate, topics, logLosses, committed, previous, time.Now())
		if err := t.writeRecoveries(ctx, seen.topics[topics.Events].replicas, recoveries); err != nil {
			return fail(err)
		}

		if err := t.correctGroupOffsets(ctx, topics, losses, recoveries, committed); err != nil {
			return fail(err)
		}

		if err := t.correctReceipts(ctx, topics, losses); err != nil {
			return fail(err)
		}

		// The record is written last, because afterwards another call of Recover cannot detect a recreated topic.
		if err := t.writeRecord(ctx, topics.Snapshots, seen.newRecord(aggregate, topics)); err != nil {
			return fail(err)
		}

		allLosses = append(allLosses, losses...)
	}

	// Check again, because a role that started in the meantime has not seen the recoveries.
	return allLosses, t.CheckIdle(ctx)
}

// recoveries returns a new Recovery for each partition of an aggregate type that is affected by the losses. Each new
// Recovery also keeps the earlier losses of its partition.
func (o *observed) recoveries(
	aggregate string,
	topics Topics,
	losses []Loss,
	committed *groupOffsets,
	earlier Recoveries,
	now time.Time,
) Recoveries {
	generation := now.UnixMilli()
	for _, r := range earlier {
		generation = max(generation, r.Generation+1) // never lower, even if the clock was set back
	}

	recoveries := Recoveries{}
	for partition := range o.topics[topics.Events].partitions {
		if !slices.ContainsFunc(losses, func(l Loss) bool { return l.Affects(partition) }) {
			continue
		}

		recovery := &Recovery{Format: recoveryFormat, Generation: generation, Lost: map[string]int64{}}
		previous := earlier.Of(aggregate, partition)
		if previous != nil {
			recovery.Restored = previous.Restored
		}

		for _, name := range topics.logs() {
			if lostAt := previous.LostAt(name); lostAt > 0 {
				recovery.Lost[name] = lostAt
			}
		}

		commandsRecreated := false
		for _, loss := range losses {
			if !loss.Affects(partition) {
				continue
			}

			recovery.Lost[loss.Topic] = generation
			if loss.Topic == topics.Commands && loss.Recorded != "" {
				commandsRecreated = true
			}
		}

		recovery.First = previous.FirstEvent()
		if recovery.Lost[topics.Events] == generation {
			start, _ := committed.starts.Lookup(topics.Events, partition)
			recovery.First = start.Offset
		}

		eventsEnd := committed.currentEnd(topics.Events, partition)
		outcomesEnd := committed.currentEnd(topics.Outcomes, partition)
		recovery.Begin = Beginning{Events: eventsEnd, Outcomes: outcomesEnd}
		switch {
		case recovery.Lost[topics.Commands] == generation:
			// In a truncated topic, the commands that were published after the truncation still have to be decided. If
			// the leader epochs do not identify these commands, deciding continues at the end. In a recreated topic,
			// all commands have to be decided.
			next := committed.intactEnd(topics.Commands, partition)
			if commandsRecreated {
				next = 0
			}

			recovery.Commands = &CommandsLoss{Next: next, Events: eventsEnd, Outcomes: outcomesEnd}
		case previous != nil && previous.Commands != nil:
			recovery.Commands = &CommandsLoss{
				Next:     previous.Commands.Next,
				Events:   min(previous.Commands.Events, eventsEnd),
				Outcomes: min(previous.Commands.Outcomes, outcomesEnd),
			}
		}

		recoveries[recoveryKey(aggregate, partition)] = recovery
	}

	return recoveries
}

// correctGroupOffsets makes the groups' offsets in the lost partitions consistent with the log. The processors' offset
// is set to the next command to decide. A subscriber's offset is lowered to the end of the intact records. The offsets
// of other groups are deleted, because it is unknown which of the remaining records these groups have read.
func (t *Topology) correctGroupOffsets(
	ctx context.Context,
	topics Topics,
	losses []Loss,
	recoveries Recoveries,
	committed *groupOffsets,
) error {
	admin := kadm.NewClient(t.client)
	hasLostDeadLetters := slices.ContainsFunc(losses, func(l Loss) bool { return l.Topic == topics.DeadLetters })
	for group, offsets := range committed.groups {
		toCommit := kadm.Offsets{}
		toDelete := kadm.TopicsSet{}
		offsets.Each(func(offset kadm.Offset) {
			affectsOffset := func(l Loss) bool { return l.Topic == offset.Topic && l.Affects(offset.Partition) }
			lossIndex := slices.IndexFunc(losses, affectsOffset)
			if lossIndex < 0 {
				if hasLostDeadLetters && offset.Topic == topics.Events && committed.mayBeInReplay(offset) {
					toDelete.Add(offset.Topic, offset.Partition)
				}

				return
			}

			_, isSubscriber := ParseSubscriberState(offset.Metadata)
			isRecreated := losses[lossIndex].Recorded != ""
			switch {
			case offset.Topic == topics.Commands:
				recovery := recoveries.Of(losses[0].Aggregate, offset.Partition)
				toCommit.AddOffset(offset.Topic, offset.Partition, recovery.Commands.Next, -1)
			case isSubscriber && !isRecreated:
				offset.At = min(offset.At, committed.intactEnd(offset.Topic, offset.Partition))
				toCommit.Add(offset)
			default:
				toDelete.Add(offset.Topic, offset.Partition)
			}
		})
		if len(toCommit) > 0 {
			if err := admin.CommitAllOffsets(ctx, group, toCommit); err != nil {
				return t.wrapError("correct the offsets of group "+group, err)
			}
		}

		if len(toDelete) == 0 {
			continue
		}

		if err := kafkaclient.Require(ctx, t.client, kmsg.OffsetDelete); err != nil {
			return t.wrapError("delete offsets of group "+group, err)
		}

		if _, err := kafkaclient.Complete(admin.DeleteOffsets(ctx, group, toDelete)); err != nil {
			return t.wrapError("delete offsets of group "+group, err)
		}
	}

	return nil
}

// correctReceipts removes the recovered partitions from the receipts of all groups. The owners of these offsets would
// otherwise report the loss again.
func (t *Topology) correctReceipts(ctx context.Context, topics Topics, losses []Loss) error {
	isRecovered := func(span partitionlog.Span) bool {
		return slices.ContainsFunc(losses, func(loss Loss) bool {
			isDecided := span.Topic == topics.Events || span.Topic == topics.Outcomes
			return loss.Affects(span.Partition) && (span.Topic == loss.Topic || isDecided)
		})
	}

	groups, err := t.listGroups(ctx)
	if err != nil {
		return err
	}

	admin := kadm.NewClient(t.client)
	for group, response := range admin.FetchManyOffsets(ctx, groups...) {
		if response.Err != nil {
			return t.wrapError("committed offsets of group "+group, response.Err)
		}

		corrected := kadm.Offsets{}
		response.Fetched.Offsets().Each(func(offset kadm.Offset) {
			receipt := partitionlog.ParseReceipt(offset.Metadata)
			if rest := receipt.Without(isRecovered); len(rest.Spans()) < len(receipt.Spans()) {
				offset.Metadata = rest.Metadata()
				corrected.Add(offset)
			}
		})
		if len(corrected) == 0 {
			continue
		}

		if err := admin.CommitAllOffsets(ctx, group, corrected); err != nil {
			return t.wrapError("correct the offsets of group "+group, err)
		}
	}

	return nil
}

// writeRecoveries writes durably to the recoveries topic. If the topic does not exist, it is created with as many
// replicas as the events topic has.
func (t *Topology) writeRecoveries(
	ctx context.Context,
	replicas int,
	recoveries Recoveries,
	extra ...*kgo.Record,
) error {
	if len(recoveries) == 0 {
		return nil
	}

	cfg := Config{Prefix: t.cfg.Prefix, Replication: int16(replicas)}.withDefaults()
	topic := RecoveriesTopic(t.cfg.Prefix)
	create := cfg.createChange("", topic, snapshotsKind, 1)
	if _, _, err := t.createTopics(ctx, []Change{create}, applyChanges); err != nil {
		return t.wrapError("create topic "+topic, err)
	}

	records, err := recoveries.records(t.cfg.Prefix)
	if err != nil {
		return err
	}

	return t.produce(ctx, "write to "+topic, append(records, extra...)...)
}

// CheckIdle verifies that no role is running. If a consumer group under the prefix has members, it returns an error
// that wraps event.ErrConfig and names the group.
func (t *Topology) CheckIdle(ctx context.Context) error {
	if err := t.ping(ctx); err != nil {
		return err
	}

	groups, err := t.listGroups(ctx)
	if err != nil {
		return err
	}
	if len(groups) == 0 {
		return nil
	}

	described, err := kadm.NewClient(t.client).DescribeGroups(ctx, groups...)
	if err != nil {
		return t.wrapError("describe consumer groups", err)
	}

	for _, g := range described.Sorted() {
		if len(g.Members) > 0 {
			return fmt.Errorf("%w: the group %s has %d members: stop every role first; one that was killed remains "+
				"a member until its session times out", event.ErrConfig, g.Group, len(g.Members))
		}
	}

	return nil
}
