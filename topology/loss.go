package topology

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// Loss is a topic, or a partition of one, that no longer has records that were read from it.
type Loss struct {
	Aggregate string `json:"aggregate"`
	Topic     string `json:"topic"`
	// Partition is the partition that lost data; nil for all.
	Partition *int32 `json:"partition,omitempty"`
	// Recorded is the topic's recorded ID, and Actual is its current ID. Actual is empty if the topic does not exist.
	// Both are empty if the topic kept its ID but was truncated.
	Recorded string `json:"recorded,omitempty"`
	Actual   string `json:"actual,omitempty"`
	// Group is the consumer group whose committed offset revealed the loss. Committed is that offset, and End is the
	// lower offset at which the partition was cut off. The three fields are empty for other losses.
	Group     string `json:"group,omitempty"`
	Committed int64  `json:"committed,omitempty"`
	End       int64  `json:"end,omitempty"`
}

// String describes the loss.
func (l Loss) String() string {
	switch {
	case l.Recorded != "" && l.Actual == "":
		return fmt.Sprintf("topic %s was deleted (ID %s was recorded)", l.Topic, l.Recorded)
	case l.Recorded != "":
		return fmt.Sprintf("topic %s was deleted and recreated (its ID is %s, %s was recorded)",
			l.Topic, l.Actual, l.Recorded)
	case l.Group != "":
		return fmt.Sprintf("%s/%d was cut off at offset %d, but group %s had read up to %d",
			l.Topic, *l.Partition, l.End, l.Group, l.Committed)
	case l.Partition != nil:
		return fmt.Sprintf("%s/%d has lost records, as declared", l.Topic, *l.Partition)
	}

	return fmt.Sprintf("all partitions of %s have lost records, as declared", l.Topic)
}

// Affects reports whether the loss affects partition n.
func (l Loss) Affects(n int32) bool { return l.Partition == nil || *l.Partition == n }

// logs returns the topics that decisions depend on and that cannot be rebuilt from others. Snapshots are not among
// them, because they are a cache.
func (t Topics) logs() []string { return []string{t.Commands, t.Events, t.Outcomes} }

// losses returns a Loss for each topic whose ID differs from the recorded ID.
func (o *observed) losses(aggregate string, topics Topics) []Loss {
	record := o.recorded[aggregate]
	if record == nil {
		return nil
	}

	var losses []Loss
	// Dead letters are not a log, but there is no copy of them, so their loss has to be detected too.
	for _, name := range append(topics.logs(), topics.DeadLetters) {
		recorded, ok := record.Topics[name]
		if !ok {
			continue
		}

		loss := Loss{Aggregate: aggregate, Topic: name, Recorded: recorded}
		if found, ok := o.topics[name]; ok {
			loss.Actual = partitionlog.FormatTopicID(found.id)
		}
		if loss.Actual != recorded {
			losses = append(losses, loss)
		}
	}

	return losses
}

// lossError returns an error that describes the losses and how to recover from them, or nil if there are none. The
// error wraps event.ErrCorrupt.
func lossError(aggregate string, losses []Loss) error {
	if len(losses) == 0 {
		return nil
	}

	fix := "to continue without it, stop every role and run `cqrsflow recover`"
	descriptions := make([]string, len(losses))
	for i, loss := range losses {
		descriptions[i] = loss.String()
		if loss.Recorded != "" && loss.Actual == "" {
			fix = "to continue without it, stop every role, and run `cqrsflow topology apply`, then `cqrsflow recover`"
		}
	}

	return fmt.Errorf(
		"%w: the log of %s has lost data: %s; check the brokers first, because data that comes back is not lost; %s",
		event.ErrCorrupt, aggregate, strings.Join(descriptions, "; "), fix)
}

// groupOffsets contains the offsets that consumer groups have committed, and the bounds of the partitions. Together
// they show that a topic was truncated, even though its ID is unchanged.
type groupOffsets struct {
	starts, ends kadm.ListedOffsets
	// groups contains the committed offsets by group.
	groups map[string]kadm.Offsets
	// truncated contains the result of TruncatedOffsets by group.
	truncated map[string]kadm.Offsets
}

// mayBeInReplay reports whether an offset in an events topic may be that of a reactor in an unfinished replay.
func (c *groupOffsets) mayBeInReplay(offset kadm.Offset) bool {
	_, isSubscriber := ParseSubscriberState(offset.Metadata)
	end, _ := c.ends.Lookup(offset.Topic, offset.Partition)
	return !isSubscriber && offset.At < end.Offset
}

// hasUnreadEvents reports whether mayBeInReplay is true for any offset in an events topic.
func (c *groupOffsets) hasUnreadEvents(topic string) bool {
	for _, offsets := range c.groups {
		if slices.ContainsFunc(slices.Collect(maps.Values(offsets[topic])), c.mayBeInReplay) {
			return true
		}
	}

	return false
}

// readGroupOffsets returns the committed offsets of all groups under the prefix, and the bounds of the topics. It reads
// the end offsets after the committed offsets. A committed offset beyond the end therefore proves a truncation.
func (t *Topology) readGroupOffsets(ctx context.Context, topics []string) (*groupOffsets, error) {
	groups, err := t.listGroups(ctx)
	if err != nil {
		return nil, err
	}

	result := &groupOffsets{groups: map[string]kadm.Offsets{}}
	admin := kadm.NewClient(t.client)
	for _, response := range admin.FetchManyOffsets(ctx, groups...) {
		if response.Err != nil {
			return nil, t.wrapError("committed offsets of group "+response.Group, response.Err)
		}

		offsets := kadm.Offsets{}
		response.Fetched.Each(func(o kadm.OffsetResponse) {
			if o.Err == nil && o.At >= 0 && slices.Contains(topics, o.Topic) {
				offsets.Add(o.Offset)
			}
		})
		result.groups[response.Group] = offsets
	}

	if result.ends, err = kafkaclient.Complete(admin.ListEndOffsets(ctx, topics...)); err != nil {
		return nil, t.wrapError("list the offsets of topics", err)
	}

	if result.starts, err = kafkaclient.Complete(admin.ListStartOffsets(ctx, topics...)); err != nil {
		return nil, t.wrapError("list the offsets of topics", err)
	}

	return result, t.findTruncated(ctx, result)
}

// listGroups returns the names of the consumer groups under the prefix.
func (t *Topology) listGroups(ctx context.Context) ([]string, error) {
	groups, err := kadm.NewClient(t.client).ListGroups(ctx)
	if err != nil {
		return nil, t.wrapError("list consumer groups", err)
	}

	var names []string
	for _, name := range groups.Groups() {
		if strings.HasPrefix(name, t.cfg.Prefix+".") {
			names = append(names, name)
		}
	}

	return names, nil
}

// findTruncated sets committed.truncated. It uses leader epochs, so it also finds a partition that was truncated and
// has since grown beyond the committed offsets again.
func (t *Topology) findTruncated(ctx context.Context, committed *groupOffsets) (err error) {
	committed.truncated = map[string]kadm.Offsets{}
	for group, offsets := range committed.groups {
		offsets.DeleteFunc(func(o kadm.Offset) bool {
			_, exists := committed.ends.Lookup(o.Topic, o.Partition)
			return !exists
		})
		if committed.truncated[group], err = TruncatedOffsets(ctx, kadm.NewClient(t.client), offsets); err != nil {
			return err
		}
	}

	return nil
}

// intactEnd returns the offset at which a partition ends, or at which it was truncated. Later records were written
// after the truncation.
func (c *groupOffsets) intactEnd(topic string, partition int32) int64 {
	end := c.currentEnd(topic, partition)
	for _, truncated := range c.truncated {
		if o, ok := truncated.Lookup(topic, partition); ok {
			end = min(end, o.At)
		}
	}

	return end
}

// currentEnd returns the offset at which a partition ends.
func (c *groupOffsets) currentEnd(topic string, partition int32) int64 {
	listed, _ := c.ends.Lookup(topic, partition)
	return listed.Offset
}

// committedBeyondEnd returns, by group, the committed offsets that are beyond the end of a partition or beyond the
// offset at which it was truncated.
func (c *groupOffsets) committedBeyondEnd(topic string, partition int32) map[string]int64 {
	end, hasEnd := c.ends.Lookup(topic, partition)
	var beyond map[string]int64
	for group, offsets := range c.groups {
		committed, hasCommitted := offsets.Lookup(topic, partition)
		_, wasTruncated := c.truncated[group].Lookup(topic, partition)
		isPastEnd := hasEnd && hasCommitted && committed.At > end.Offset
		if !wasTruncated && !isPastEnd {
			continue
		}

		if beyond == nil {
			beyond = map[string]int64{}
		}

		beyond[group] = committed.At
	}

	return beyond
}

// truncations returns the partitions of an aggregate type's topics that end before a group's committed offset. It skips
// topics that were deleted or recreated.
func (o *observed) truncations(aggregate string, topics Topics, committed *groupOffsets) []Loss {
	replaced := o.losses(aggregate, topics)
	var losses []Loss
	for _, name := range topics.logs() {
		if slices.ContainsFunc(replaced, func(loss Loss) bool { return loss.Topic == name }) {
			continue
		}

		for partition := range o.topics[name].partitions {
			loss := Loss{Aggregate: aggregate, Topic: name, Partition: &partition}
			for group, offset := range committed.committedBeyondEnd(name, partition) {
				// Report the group with the highest offset. Among equal offsets, report the first group by name.
				if offset > loss.Committed || offset == loss.Committed && group < loss.Group {
					loss.Group, loss.Committed = group, offset
				}
			}

			if loss.Group != "" {
				loss.End = committed.intactEnd(name, partition)
				losses = append(losses, loss)
			}
		}
	}

	return losses
}

// parseLoss parses a loss that an operator has declared as TOPIC or TOPIC/PARTITION.
func (t *Topology) parseLoss(seen *observed, text string) (Loss, error) {
	topic, number, hasPartition := strings.Cut(text, "/")
	var names []string
	for _, aggregate := range t.aggregates {
		topics := TopicsOf(t.cfg.Prefix, aggregate)
		names = append(names, topics.logs()...)
		switch {
		case topic == topics.Snapshots:
			return Loss{}, fmt.Errorf("%w: %s is a cache, so its loss stops nothing", event.ErrConfig, topic)
		case !slices.Contains(topics.logs(), topic):
			continue
		}

		loss := Loss{Aggregate: aggregate, Topic: topic}
		if !hasPartition {
			return loss, nil
		}

		parsed, err := strconv.ParseInt(number, 10, 32)
		if count := seen.topics[topic].partitions; err != nil || parsed < 0 || int32(parsed) >= count {
			return Loss{}, fmt.Errorf("%w: the loss %q: topic %s has the partitions 0 to %d",
				event.ErrConfig, text, topic, count-1)
		}

		partition := int32(parsed)
		loss.Partition = &partition
		return loss, nil
	}

	return Loss{}, fmt.Errorf("%w: the loss %q: write TOPIC or TOPIC/PARTITION with one of the topics %s",
		event.ErrConfig, text, strings.Join(names, ", "))
}
