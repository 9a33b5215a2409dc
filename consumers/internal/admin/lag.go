package admin

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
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
	// err is the reason why the fields above, except for id, are unknown.
	err error
}

// ownerOf returns the value of operator.FlowPartition.Owner.
func (g group) ownerOf(topic string, partition int32) string {
	if g.err != nil {
		return operator.UnknownOwner
	}

	return g.owners[topic][partition]
}

// describeGroups returns consumer groups by ID. It also returns those that cannot be described, and the error of the
// first of them. admin may be nil if there are no IDs.
func describeGroups(ctx context.Context, admin *kadm.Client, ids []string) (map[string]group, error) {
	if len(ids) == 0 { // Kafka would describe all groups.
		return nil, nil
	}

	described, requestErr := admin.DescribeGroups(ctx, ids...)
	groups := map[string]group{}
	var firstErr error
	for _, id := range ids {
		response, hasResponse := described[id]
		if !hasResponse {
			response.Err = requestErr
		}

		if groupUnavailable(response.Err) {
			err := fmt.Errorf("%w: describe the consumer group %s: %w", event.ErrUnavailable, id, response.Err)
			groups[id] = group{id: id, err: err}
			firstErr = cmp.Or(firstErr, err)
			continue
		}

		members := response.Members
		groups[id] = group{
			id:      id,
			state:   response.State,
			members: len(members),
			nonces:  noncesOf(members),
			owners:  partitionOwners(members),
		}
	}

	return groups, firstErr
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
		isBehind, err := hasRecords(ctx, client, span)
		sample.verified = err == nil
		if sample.verified && !isBehind {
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

// TotalLag returns the sum of the lags of all partitions of a topic. It is operator.Unknown if any of them is, or if
// there are none, as when the topic cannot be described.
func TotalLag(partitions []operator.FlowPartition) int64 {
	if len(partitions) == 0 {
		return operator.Unknown
	}

	var total int64
	for _, partition := range partitions {
		total = operator.Sum(total, partition.Lag)
	}

	return total
}

// hasRecords reports whether the span contains a record that is not a transaction marker. A partition can end with
// several markers, one for each process that writes to it.
func hasRecords(ctx context.Context, client *kgo.Client, span partitionlog.Span) (bool, error) {
	const (
		maxMarkers = 100 // a longer span is assumed to contain records
		timeout    = time.Second
	)
	if span.To-span.From > maxMarkers {
		return true, nil
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return partitionlog.Find(ctx, client, span, func(*kgo.Record) bool { return true })
}
