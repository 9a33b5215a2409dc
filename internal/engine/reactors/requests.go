package reactors

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// Only the owner of a partition may change its dead-lettered events. An operator therefore writes requests, which the
// owner carries out (drain.go): a mark to retry a stream, or the drop of an event.

// blockedStream is a stream with dead-lettered events, as an operator has read it.
type blockedStream struct {
	partition topicPartition
	index     *deadLetterIndex
	queue     streamQueue
}

// remaining returns the dead letters that have not been dropped.
func (s blockedStream) remaining() []pointer {
	return slices.DeleteFunc(slices.Clone(s.queue), s.index.dropped.coversEvent)
}

// requestFunc returns the records of a request for one stream, and the number of events that the request affects.
type requestFunc func(blockedStream) (records []*kgo.Record, events int, err error)

func requestRetry(s blockedStream) ([]*kgo.Record, int, error) {
	first := s.queue[0]
	if s.index.dropped.coversEvent(first) { // The events behind a dropped one are retried anyway.
		return nil, len(s.remaining()), nil
	}

	rec, err := s.partition.mark(s.index.reactor, first.Stream, mark{offset: first.Offset, attempts: first.Attempts})
	if err != nil {
		return nil, 0, err
	}

	return []*kgo.Record{rec}, len(s.remaining()), nil
}

func requestDrop(s blockedStream) ([]*kgo.Record, int, error) {
	first := s.queue[0]
	if s.index.dropped.coversEvent(first) { // The operator may mean that event, or the next dead letter.
		return nil, 0, fmt.Errorf("%w: nothing was changed, because %s has not yet carried out the last drop in "+
			"this stream; it will then retry the stream's next events, unless all its dead letters are dropped",
			event.ErrInvalid, s.index.reactor)
	}

	return []*kgo.Record{s.partition.dropEvent(s.index.reactor, first)}, 1, nil
}

func requestDropAll(s blockedStream) ([]*kgo.Record, int, error) {
	// The drop of the first event starts a retry of the others, so it is written last.
	var records []*kgo.Record
	for _, ptr := range slices.Backward(s.remaining()) {
		records = append(records, s.partition.dropEvent(s.index.reactor, ptr))
	}

	return records, len(records), nil
}

// writeRequests writes a request for each selected stream, and returns the number of affected events. An empty
// aggregate or stream selects all.
func (r *Reactor) writeRequests(
	ctx context.Context, aggregate string, stream event.StreamKey, request requestFunc,
) (int, error) {
	streams, err := r.readBlockedStreams(ctx, aggregate, stream)
	if err != nil || len(streams) == 0 {
		return 0, err
	}

	// The first read has only found the partitions, so that open transactions elsewhere do not delay the request.
	partitions := map[topicPartition]bool{}
	for _, s := range streams {
		partitions[s.partition] = true
	}

	if err := r.awaitTransactions(ctx, partitions); err != nil {
		return 0, err
	}

	streams, err = r.readBlockedStreams(ctx, aggregate, stream)
	if err != nil {
		return 0, err
	}

	var all []*kgo.Record
	total := 0
	for _, s := range streams {
		records, events, err := request(s)
		if err != nil {
			return 0, err
		}

		all = append(all, records...)
		total += events
	}

	if err := r.write(ctx, all); err != nil {
		return 0, err
	}

	return total, nil
}

// readBlockedStreams returns the selected streams that have dead-lettered events. An empty aggregate or stream selects
// all.
func (r *Reactor) readBlockedStreams(
	ctx context.Context, aggregate string, stream event.StreamKey,
) ([]blockedStream, error) {
	var streams []blockedStream
	add := func(indexAggregate string, partition topicPartition, index *deadLetterIndex) {
		if aggregate != "" && indexAggregate != aggregate {
			return
		}

		for key, queue := range index.queues {
			if stream == "" || key == stream {
				streams = append(streams, blockedStream{partition: partition, index: index, queue: *queue})
			}
		}
	}
	err := r.readDeadLetters(ctx, (*kadm.Client).ListCommittedOffsets, add)
	return streams, err
}
