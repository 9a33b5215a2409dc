package runner

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/topology"
)

// End contains the first offset of a partition, and the offset after its last committed record. The Partition's TopicID
// is not set.
type End struct {
	Partition  readmodel.Partition
	Start, End int64
}

// Ends returns the ends of all partitions that a projection reads, as given by Prefix, Aggregates and Sources. The
// projection need not run in this process. Errors wrap event.ErrUnavailable.
//
// All topics are listed together, because the switch to a new version calls Ends twice within its timeout.
func (c Config) Ends(ctx context.Context, adm *kadm.Client) ([]End, error) {
	partitions := c.withDefaults().partitionsByTopic()
	topics := slices.Collect(maps.Keys(partitions))
	starts, ends, err := partitionlog.Bounds(ctx, adm, topics...)
	if err != nil {
		return nil, err
	}

	var out []End
	for topic, partition := range partitions {
		for number, end := range ends[topic] {
			start, ok := starts.Lookup(topic, number)
			if !ok {
				return nil, fmt.Errorf("%w: Kafka returned no start offset for %s/%d",
					event.ErrUnavailable, topic, number)
			}

			partition.Number = number
			out = append(out, End{Partition: partition, Start: start.Offset, End: end.Offset})
		}
	}

	return out, nil
}

// Topics returns the names of the topics that the projection reads.
func (c Config) Topics() []string {
	return slices.Collect(maps.Keys(c.withDefaults().partitionsByTopic()))
}

// partitionsByTopic returns a Partition without a number for each topic that the projection reads.
func (c Config) partitionsByTopic() map[string]readmodel.Partition {
	partitions := map[string]readmodel.Partition{}
	for name := range c.Aggregates {
		topics := topology.TopicsOf(c.Prefix, name)
		for _, source := range c.Sources {
			topic := topics.Events
			if source == readmodel.Outcomes {
				topic = topics.Outcomes
			}

			partitions[topic] = readmodel.Partition{Aggregate: name, Source: source, Topic: topic}
		}
	}

	return partitions
}

// FirstWanted returns the offset of the first event that the projection would apply in an events partition, from the
// given offset up to the end. It returns end.End if there is none.
//
// A stored checkpoint can stay before the end for as long as the partition is idle, because transaction markers and
// other skipped records do not cause a write. So only FirstWanted shows whether such a projection is behind.
func (c Config) FirstWanted(ctx context.Context, client *kgo.Client, end End, from int64) (int64, error) {
	records := newReader(&c, end.Partition)
	first := end.End
	span := partitionlog.Span{Topic: end.Partition.Topic, Partition: end.Partition.Number, From: from, To: end.End}
	_, err := partitionlog.Find(ctx, client, span, func(rec *kgo.Record) bool {
		// The verdict says everything that matters here.
		var result verdict
		if end.Partition.Source == readmodel.Outcomes {
			_, result, _ = records.parseOutcome(rec)
		} else {
			result, _ = records.parseEnvelope(rec, new(event.Envelope))
		}

		if result == verdictSkip || result == verdictForeign {
			return false
		}

		first = rec.Offset
		return true
	})
	return first, err
}
