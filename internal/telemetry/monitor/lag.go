package monitor

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerlag"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// group describes a consumer group.
type group struct {
	id string
	// owners are the names of the processes that read the partitions, by topic and partition.
	owners     map[string]map[int32]string
	hasMembers bool
}

// describeGroups returns consumer groups by ID.
func describeGroups(ctx context.Context, admin *kadm.Client, ids []string) (map[string]group, error) {
	described, err := admin.DescribeGroups(ctx, ids...)
	if err != nil {
		return nil, fmt.Errorf("%w: describe the consumer groups: %w", event.ErrUnavailable, err)
	}

	groups := map[string]group{}
	for _, id := range ids {
		if err := described[id].Err; consumeradmin.GroupUnavailable(err) {
			return nil, fmt.Errorf("%w: describe the consumer group %s: %w", event.ErrUnavailable, id, err)
		}

		members := described[id].Members
		groups[id] = group{id: id, owners: partitionOwners(members), hasMembers: len(members) > 0}
	}

	return groups, nil
}

// partitionOwners returns the name of the process that reads each partition, by topic and partition.
func partitionOwners(members []kadm.DescribedGroupMember) map[string]map[int32]string {
	owners := map[string]map[int32]string{}
	for _, member := range members {
		assigned, ok := member.Assigned.AsConsumer()
		if !ok {
			continue
		}

		name := member.ClientID
		if process, ok := deadmembers.Parse(name); ok {
			name = cmp.Or(process.Instance, process.Ops)
		}

		for _, topic := range assigned.Topics {
			if owners[topic.Topic] == nil {
				owners[topic.Topic] = map[int32]string{}
			}

			for _, partition := range topic.Partitions {
				owners[topic.Topic][partition] = name
			}
		}
	}

	return owners
}

// groupPartition identifies a partition that a consumer group reads.
type groupPartition struct {
	group, topic string
	partition    int32
}

// lagSample is the lag of a groupPartition at one measurement.
type lagSample struct {
	// next is the next offset that the group will read, and end is the partition's end offset.
	next, end int64
	lag       int64
	// verified is true if the records between next and end were read, to see whether they are only transaction markers.
	verified bool
}

// lagCounter calculates how far consumers are behind. It is not safe for concurrent use.
type lagCounter struct {
	client *kgo.Client
	// previous contains the samples of the last measurement.
	previous map[groupPartition]lagSample
}

func newLagCounter(client *kgo.Client) *lagCounter {
	return &lagCounter{client: client, previous: map[groupPartition]lagSample{}}
}

// ofGroup returns the lag in each partition of a topic, for a consumer group whose progress is in Kafka.
func (c *lagCounter) ofGroup(ctx context.Context, data *readings, groupID, topic string) []api.FlowPartition {
	partitions := []api.FlowPartition{}
	for number, end := range data.ends[topic] {
		var next int64
		if committed, ok := data.offsets[groupID].Fetched.Lookup(topic, number); ok {
			next = max(0, committed.At)
		}

		key := groupPartition{group: groupID, topic: topic, partition: number}
		partitions = append(partitions, api.FlowPartition{
			Partition: number,
			Owner:     data.groups[groupID].owners[topic][number],
			Lag:       c.count(ctx, key, next, end.Offset),
		})
	}

	slices.SortFunc(partitions, comparePartitions)
	return partitions
}

// count returns the number of records between the offsets next and end. It returns 0 if these records are all Kafka
// transaction markers, because an idle consumer may never move past them.
//
// Recognizing markers requires reading the records, which is slow. So count reads them only if the offsets have not
// changed since the last measurement, and then remembers the result.
func (c *lagCounter) count(ctx context.Context, key groupPartition, next, end int64) int64 {
	previous, measuredBefore := c.previous[key]
	changed := measuredBefore && (previous.next != next || previous.end != end)
	if !changed && previous.verified {
		return previous.lag
	}

	sample := lagSample{next: next, end: end, lag: max(0, end-next)}
	if !changed && sample.lag > 0 {
		span := partitionlog.Span{Topic: key.topic, Partition: key.partition, From: next, To: end}
		hasRecords, err := consumerlag.HasRecords(ctx, c.client, span)
		sample.verified = err == nil
		if sample.verified && !hasRecords {
			sample.lag = 0
		}
	}

	c.previous[key] = sample
	return sample.lag
}

func comparePartitions(a, b api.FlowPartition) int { return cmp.Compare(a.Partition, b.Partition) }

// totalLag returns the sum of the lags of the partitions.
func totalLag(partitions []api.FlowPartition) int64 {
	var total int64
	for _, partition := range partitions {
		total += partition.Lag
	}

	return total
}
