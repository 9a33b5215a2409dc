package runner

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Read calls visit once for each record of the unfinished work that is before end, in the same partition. If the
// consumer has no offset there, all records count. opts are the options for further Kafka clients.
func (p Pending) Read(
	ctx context.Context,
	client *kgo.Client,
	opts []kgo.Opt,
	prefix string,
	end event.Position,
	visit func(*kgo.Record) error,
) error {
	isSelected := func(at event.Position) bool { return at.Aggregate == end.Aggregate && at.Partition == end.Partition }
	topic := topology.TopicsOf(prefix, end.Aggregate).Events
	unread := partitionlog.Span{Topic: topic, Partition: end.Partition, To: end.Offset}
	if i := slices.IndexFunc(p.Offsets, isSelected); i >= 0 {
		unread.From = p.Offsets[i].Offset
	}

	if err := partitionlog.Read(ctx, client, unread, nil, visit); err != nil {
		return err
	}

	var offsets []int64
	for _, pending := range p.Events {
		if isSelected(pending.Event) && pending.Event.Offset < min(unread.From, unread.To) {
			offsets = append(offsets, pending.Event.Offset)
		}
	}

	if len(offsets) == 0 {
		return nil
	}

	slices.Sort(offsets)
	records, err := partitionlog.Existing(ctx, kadm.NewClient(client), opts, topic, end.Partition, offsets)
	if err != nil {
		return err
	}

	for _, offset := range slices.Sorted(maps.Keys(records)) {
		if err := visit(records[offset]); err != nil {
			return err
		}
	}

	return nil
}
