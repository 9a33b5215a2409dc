package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

func positionOf(subject jobs.Subject) event.Position {
	return event.Position{Aggregate: subject.Log, Partition: subject.Partition, Offset: subject.Offset}
}

// eventSpans returns the committed part of each partition of a log's events topic.
func (a *Admin) eventSpans(ctx context.Context, log string) (map[int32]partitionlog.Span, error) {
	topic := topology.TopicsOf(a.Prefix, log).Events
	ends, err := a.Kafka.ListCommittedOffsets(ctx, topic)
	if err := cmp.Or(err, ends.Error()); err != nil {
		return nil, fmt.Errorf("%w: list the ends of %s: %w", event.ErrUnavailable, topic, err)
	}

	spans := map[int32]partitionlog.Span{}
	for number, end := range ends[topic] {
		spans[number] = partitionlog.Span{Topic: topic, Partition: number, To: end.Offset}
	}

	return spans, nil
}

// readEvents returns the events at some positions, as they are in the log. It leaves out positions without an event.
func (a *Admin) readEvents(
	ctx context.Context, positions []event.Position,
) (map[event.Position]*event.Envelope, error) {
	offsets := map[string]map[int32][]int64{}
	for _, at := range positions {
		if offsets[at.Aggregate] == nil {
			offsets[at.Aggregate] = map[int32][]int64{}
		}

		offsets[at.Aggregate][at.Partition] = append(offsets[at.Aggregate][at.Partition], at.Offset)
	}

	events := map[event.Position]*event.Envelope{}
	for _, log := range a.Logs {
		if offsets[log] == nil {
			continue
		}

		spans, err := a.eventSpans(ctx, log)
		if err != nil {
			return nil, err
		}

		for number, span := range spans {
			err := a.readOffsets(ctx, span, offsets[log][number], func(rec *kgo.Record) {
				var e event.Envelope
				if record.ParseEvent(kafkaclient.CloneRecord(rec), log, nil, &e) == nil {
					events[event.Position{Aggregate: log, Partition: number, Offset: e.Offset}] = &e
				}
			})
			if err != nil {
				return nil, err
			}
		}
	}

	return events, nil
}

// readOffsets calls visit for the records at some offsets of a span. It jumps over large gaps between them.
func (a *Admin) readOffsets(
	ctx context.Context, span partitionlog.Span, offsets []int64, visit func(*kgo.Record),
) error {
	const maxGap = 2000
	offsets = slices.DeleteFunc(offsets, func(offset int64) bool { return offset < span.From || offset >= span.To })
	slices.Sort(offsets)
	for len(offsets) > 0 {
		n := 1
		for n < len(offsets) && offsets[n]-offsets[n-1] <= maxGap {
			n++
		}

		span.From = offsets[0]
		span.To = offsets[n-1] + 1
		err := partitionlog.Read(ctx, a.Client, span, nil, func(rec *kgo.Record) error {
			if _, isWanted := slices.BinarySearch(offsets, rec.Offset); isWanted {
				visit(rec)
			}

			return nil
		})
		if err != nil {
			return err
		}

		offsets = offsets[n:]
	}

	return nil
}
