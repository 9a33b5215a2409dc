package runner

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/topology"
)

// End contains the first offset of a partition, and the offset after its last committed record. The Partition's TopicID
// is not set.
type End struct {
	Partition  Partition
	Start, End int64
}

// Ends returns the ends of all partitions that a projection reads, as given by Prefix, Aggregates and Sources. The
// projection need not run in this process. Errors wrap event.ErrUnavailable.
func (c Config) Ends(ctx context.Context, adm *kadm.Client) ([]End, error) {
	c = c.withDefaults()
	var out []End
	for name := range c.Aggregates {
		for _, source := range c.Sources {
			partition := Partition{Aggregate: name, Source: source, Topic: topology.TopicsOf(c.Prefix, name).Events}
			if source == Outcomes {
				partition.Topic = topology.TopicsOf(c.Prefix, name).Outcomes
			}

			ends, err := endsOf(ctx, adm, partition)
			if err != nil {
				return nil, err
			}

			out = append(out, ends...)
		}
	}

	return out, nil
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
		if end.Partition.Source == Outcomes {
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

// endsOf returns an End for each partition of the given partition's topic. partition.Number is ignored.
func endsOf(ctx context.Context, adm *kadm.Client, partition Partition) ([]End, error) {
	starts, err := kafkaclient.Complete(adm.ListStartOffsets(ctx, partition.Topic))
	if err != nil {
		return nil, unavailable("get the start offsets of "+partition.Topic, err)
	}

	ends, err := kafka{adm}.ends(ctx, readCommitted, partition.Topic)
	if err != nil {
		return nil, err
	}

	var out []End
	for number, end := range ends[partition.Topic] {
		start, ok := starts.Lookup(partition.Topic, number)
		if !ok {
			return nil, fmt.Errorf("%w: Kafka returned no start offset for %s/%d",
				event.ErrUnavailable, partition.Topic, number)
		}

		partition.Number = number
		out = append(out, End{Partition: partition, Start: start.Offset, End: end.Offset})
	}

	return out, nil
}
