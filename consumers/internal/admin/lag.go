package admin

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerlag"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// group describes a consumer group.
type group struct {
	id string
	// state can be empty if the group does not exist.
	state   string
	members int
	// nonces identify the processes of the members.
	nonces []string
	// owners are the names of the processes that read the partitions, by topic and partition.
	owners map[string]map[int32]string
}

// describeGroups returns consumer groups by ID. admin may be nil if there are no IDs.
func describeGroups(ctx context.Context, admin *kadm.Client, ids []string) (map[string]group, error) {
	if len(ids) == 0 { // Kafka would describe all groups.
		return nil, nil
	}

	described, err := admin.DescribeGroups(ctx, ids...)
	if err != nil {
		return nil, fmt.Errorf("%w: describe the consumer groups: %w", event.ErrUnavailable, err)
	}

	groups := map[string]group{}
	for _, id := range ids {
		if err := described[id].Err; groupUnavailable(err) {
			return nil, fmt.Errorf("%w: describe the consumer group %s: %w", event.ErrUnavailable, id, err)
		}

		members := described[id].Members
		groups[id] = group{
			id:      id,
			state:   described[id].State,
			members: len(members),
			nonces:  noncesOf(members),
			owners:  partitionOwners(members),
		}
	}

	return groups, nil
}

func noncesOf(members []kadm.DescribedGroupMember) (nonces []string) {
	for _, member := range members {
		if process, ok := deadmembers.Parse(member.ClientID); ok {
			nonces = append(nonces, process.Nonce)
		}
	}

	return nonces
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

// lagCounter calculates how far consumers are behind. The zero value is ready for concurrent use.
type lagCounter struct {
	mu sync.Mutex
	// previous contains the samples of the last measurement.
	previous map[groupPartition]lagSample
}

// count returns the number of records between the offsets next and end. It returns 0 if these records are all Kafka
// transaction markers, because an idle consumer may never move past them.
//
// Recognizing markers requires reading the records, which is slow. So count reads them only if the offsets have not
// changed since the last measurement, and then remembers the result.
func (c *lagCounter) count(ctx context.Context, client *kgo.Client, key groupPartition, next, end int64) int64 {
	c.mu.Lock()
	previous, measuredBefore := c.previous[key]
	c.mu.Unlock()

	changed := measuredBefore && (previous.next != next || previous.end != end)
	if !changed && previous.verified {
		return previous.lag
	}

	sample := lagSample{next: next, end: end, lag: max(0, end-next)}
	if !changed && sample.lag > 0 {
		span := partitionlog.Span{Topic: key.topic, Partition: key.partition, From: next, To: end}
		hasRecords, err := consumerlag.HasRecords(ctx, client, span)
		sample.verified = err == nil
		if sample.verified && !hasRecords {
			sample.lag = 0
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.previous == nil {
		c.previous = map[groupPartition]lagSample{}
	}

	c.previous[key] = sample
	return sample.lag
}

func comparePartitions(a, b operator.FlowPartition) int {
	return cmp.Compare(a.Partition, b.Partition)
}

// TotalLag returns the sum of the lags of the partitions.
func TotalLag(partitions []operator.FlowPartition) int64 {
	var total int64
	for _, partition := range partitions {
		total += partition.Lag
	}

	return total
}
