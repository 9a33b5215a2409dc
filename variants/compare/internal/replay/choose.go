package replay

import (
	"container/heap"
	"context"
	"hash/fnv"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// chooseStreams selects cfg.Streams of the streams that have decisions in the time range. It selects the streams whose
// IDs have the smallest hashes, so the selection is effectively random, but the same in every run.
func chooseStreams(
	ctx context.Context, cfg *Config, topics *logs, onRead func(int64),
) (map[event.StreamKey]bool, error) {
	chosen := selection{selected: map[event.StreamKey]bool{}}
	withoutEvents := &logs{typ: topics.typ, client: topics.client, commands: topics.commands, outcomes: topics.outcomes}
	for partition := range topics.commands {
		commands := openJoin(ctx, cfg.Cipher, withoutEvents, partition, onRead)
		err := chosen.offerAll(ctx, cfg, commands)
		commands.close()
		if err != nil {
			return nil, err
		}
	}

	return chosen.selected, nil
}

// selection keeps the streams with the smallest hashes. The top of its heap is the largest of these hashes.
type selection struct {
	heap     maxHeap
	selected map[event.StreamKey]bool
}

// offerAll offers the stream of each command that was decided in the time range.
func (s *selection) offerAll(ctx context.Context, cfg *Config, commands *join) error {
	var names record.Names
	var rec recordedCommand
	for {
		more, err := commands.next(ctx, &rec, func(*recordedEvent) error { return nil })
		if err != nil || !more {
			return err
		}

		outcome := rec.outcome
		isDecided := outcome != nil && (outcome.Kind == event.Accepted || outcome.Kind == event.Rejected)
		if isDecided && !outcome.Replayed && cfg.inRange(rec.times(cfg.Log, &names)) {
			s.offer(outcome.Address().Key(), cfg.Streams)
		}
	}
}

// offer selects a stream if its hash is one of the smallest so far. At most maxStreams streams stay selected.
func (s *selection) offer(id event.StreamKey, maxStreams int) {
	if s.selected[id] {
		return
	}

	streamHash := hashStream(id)
	if len(s.heap) >= maxStreams {
		if streamHash >= s.heap[0].hash {
			return
		}

		largest := heap.Pop(&s.heap).(hashedStream)
		delete(s.selected, largest.id)
	}

	heap.Push(&s.heap, hashedStream{hash: streamHash, id: id})
	s.selected[id] = true
}

// hashStream is FNV-1a with the finalizer of MurmurHash3. Without the finalizer, similar IDs would have similar hashes.
func hashStream(id event.StreamKey) uint64 {
	f := fnv.New64a()
	_, _ = f.Write([]byte(id))
	h := f.Sum64()
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	h *= 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

// hashedStream is the key of a stream with the result of hashStream.
type hashedStream struct {
	hash uint64
	id   event.StreamKey
}

// maxHeap implements heap.Interface, with the largest hash on top.
type maxHeap []hashedStream

func (h maxHeap) Len() int           { return len(h) }
func (h maxHeap) Less(i, j int) bool { return h[i].hash > h[j].hash }
func (h maxHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *maxHeap) Push(x any)        { *h = append(*h, x.(hashedStream)) }
func (h *maxHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
