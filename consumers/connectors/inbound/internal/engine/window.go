package engine

import (
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/merge"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// The window is full with this many records, or this many bytes in their keys and values. One slow record stops the
// intake only when the records after it have filled the window.
const (
	maxWindowRecords = 4096
	maxWindowBytes   = 32 << 20
)

// entry is a record in the window.
type entry struct {
	record store.Record
	key    string
	// finished is closed when the record's goroutine has set result.
	finished chan struct{}
	result   result
	// blockedBy is the error of the last attempt, if that was undecided.
	blockedBy atomic.Pointer[error]
	// mayPostpone permits the record's goroutine to give the verdict waiting after an undecided attempt.
	mayPostpone atomic.Bool
}

func (e *entry) size() int { return len(e.record.Kafka.Key) + len(e.record.Kafka.Value) }

// isDecided reports whether the record can be committed.
func (e *entry) isDecided() bool {
	select {
	case <-e.finished:
		return e.result.verdict != undecided
	default:
		return false
	}
}

func (e *entry) isAccepted() bool { return e.isDecided() && e.result.verdict == accepted }

// window contains the records that have been read but not committed, in the order of reading. Only the intake's
// goroutine uses it.
type window struct {
	entries []*entry
	bytes   int
	// started is the number of entries that have a goroutine. They come first.
	started int
	// lastOfKey contains the last started entry of each key.
	lastOfKey map[string]*entry
}

func (w *window) isFull() bool {
	return len(w.entries) >= maxWindowRecords || w.bytes >= maxWindowBytes
}

func (w *window) add(inbound string, progress store.Progress, record *kgo.Record) {
	added := &entry{record: store.Record{TopicID: progress.TopicID, Kafka: record}, finished: make(chan struct{})}
	added.record.ReadAgain = record.Offset < progress.ReplayEndIn(int(record.Partition))
	added.key = added.record.OrderKey(inbound)
	w.entries = append(w.entries, added)
	w.bytes += added.size()
}

// decided returns the entries before the first one that is not decided.
func (w *window) decided() []*entry {
	count := 0
	for count < w.started && w.entries[count].isDecided() {
		count++
	}

	return w.entries[:count]
}

// positionsAfter returns the positions at which reading continues if the first count entries are committed. read are
// the positions after the whole window.
func (w *window) positionsAfter(count int, read []foreigntopic.Position) []foreigntopic.Position {
	for _, remaining := range slices.Backward(w.entries[count:]) {
		read[remaining.record.Kafka.Partition] = merge.PositionOf(remaining.record.Kafka)
	}

	return read
}

// remove removes the first count entries.
func (w *window) remove(count int) {
	for _, removed := range w.entries[:count] {
		w.bytes -= removed.size()
		if w.lastOfKey[removed.key] == removed {
			delete(w.lastOfKey, removed.key)
		}
	}

	w.entries = slices.Delete(w.entries, 0, count)
	w.started -= count
}
