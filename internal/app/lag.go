package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerlag"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// group is a consumer group with the topics that it reads.
type group struct {
	id     string
	owners map[string]map[int32]string // by topic and partition
	found  bool
}

// spot is a partition that a consumer group reads, and rest what is left there.
type spot struct {
	group, topic string
	partition    int32
}

type rest struct {
	next, end int64
	// lag is how many records are left, without the markers of transactions once it is sure.
	lag  int64
	sure bool
}

// owners returns which process works on which partition.
func (f *pipeline) owners(ctx context.Context, ids []string) (map[string]group, error) {
	described, err := f.p.admin.DescribeGroups(ctx, ids...)
	if err != nil {
		return nil, fmt.Errorf("%w: describe the consumer groups: %w", event.ErrUnavailable, err)
	}

	out := map[string]group{}
	for _, id := range ids {
		if err := described[id].Err; unknown(err) {
			return nil, fmt.Errorf("%w: describe the consumer group %s: %w", event.ErrUnavailable, id, err)
		}

		g := group{id: id, owners: map[string]map[int32]string{}}
		for _, m := range described[id].Members {
			g.found = true
			name := m.ClientID
			if process, ok := deadmembers.Parse(name); ok {
				name = cmp.Or(process.Instance, process.Ops)
			}

			assigned, ok := m.Assigned.AsConsumer()
			if !ok {
				continue
			}

			for _, t := range assigned.Topics {
				if g.owners[t.Topic] == nil {
					g.owners[t.Topic] = map[int32]string{}
				}

				for _, n := range t.Partitions {
					g.owners[t.Topic][n] = name
				}
			}
		}

		out[id] = g
	}

	return out, nil
}

// unknown reports whether nothing is known about a group, because its broker is just changing, for example. A group
// that does not exist has no members and no offsets.
func unknown(err error) bool { return err != nil && !errors.Is(err, kerr.GroupIDNotFound) }

// behind returns how far a group whose progress is in Kafka is behind the end of a topic.
func (f *pipeline) behind(
	ctx context.Context,
	g group,
	committed kadm.OffsetResponses,
	ends kadm.ListedOffsets,
	topic string,
) []api.FlowPartition {
	out := []api.FlowPartition{}
	for n, end := range ends[topic] {
		p := api.FlowPartition{Partition: n, Owner: g.owners[topic][n]}
		next := int64(0)
		if o, ok := committed.Lookup(topic, n); ok {
			next = max(next, o.At)
		}

		p.Lag = f.left(ctx, spot{g.id, topic, n}, next, end.Offset)
		out = append(out, p)
	}

	return sorted(out)
}

// left returns how many records are left, without the markers that end transactions, which a consumer may not have
// passed. To tell them apart, the rest has to be read. That is done only where nothing moves, and once.
func (f *pipeline) left(ctx context.Context, at spot, next, end int64) int64 {
	now := rest{next: next, end: end, lag: max(0, end-next)}
	known, ok := f.rests[at]
	moves := ok && (known.next != next || known.end != end)
	if !moves && known.sure {
		return known.lag
	}

	if !moves && now.lag > 0 {
		there, err := consumerlag.Unread(ctx, f.p.Client, partitionlog.Span{
			Topic:     at.topic,
			Partition: at.partition,
			From:      next,
			To:        end,
		})
		now.sure = err == nil
		if now.sure && !there {
			now.lag = 0
		}
	}

	f.rests[at] = now
	return now.lag
}

func sorted(parts []api.FlowPartition) []api.FlowPartition {
	slices.SortFunc(parts, func(a, b api.FlowPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	return parts
}

func lagOf(parts []api.FlowPartition) (sum int64) {
	for _, p := range parts {
		sum += p.Lag
	}

	return sum
}
