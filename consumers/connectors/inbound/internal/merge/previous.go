package merge

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// LastRecord returns the last committed record of a partition in the offsets [from, to), or nil if there is none. Its
// errors are those of Reader.Fetch.
func LastRecord(
	ctx context.Context, client *kgo.Client, name string, number int32, from, to int64,
) (*kgo.Record, error) {
	topic, leaders, err := foreigntopic.DescribeWithLeaders(ctx, client, name, foreigntopic.Read)
	if err != nil {
		return nil, err
	}

	r := NewReader(client, name, topic.ID, make([]foreigntopic.Position, number+1))
	if err := r.follow(leaders); err != nil {
		return nil, err
	}

	// The last offsets can belong to transaction markers, to aborted records, or to records that compaction has
	// removed. So the search goes back in growing steps.
	for step := int64(1); from < to; step *= 2 {
		first := max(from, to-step)
		last, err := r.lastRecord(ctx, leaders[number].ID, r.partitions[number], first, to)
		if last != nil || err != nil {
			return last, err
		}

		to = first
	}

	return nil, nil
}

// lastRecord reads the offsets [from, to) of a partition, and returns the last record.
func (r *Reader) lastRecord(ctx context.Context, leader int32, p *partition, from, to int64) (*kgo.Record, error) {
	var last *kgo.Record
	p.next = from
	p.epoch = foreigntopic.NoEpoch
	for p.next < to {
		r.round++
		p.unread = nil
		if err := r.fetchFrom(ctx, leader, []*partition{p}, 0); err != nil {
			return nil, err
		}

		for _, unread := range p.unread {
			if unread.record.Offset < to {
				last = unread.record
			}
		}

		if p.atEndIn == r.round {
			break
		}
	}

	return last, nil
}
