package reactors

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// assignment is an assigned partition of an events topic, with its dead letters. Once it has been added to assignments,
// only the session's goroutine may use it, except for counts and skipped.
type assignment struct {
	topicPartition
	aggregate string
	// next is the offset of the first record that has been neither processed nor skipped.
	next int64
	// skipped is the latest range of offsets that the session has passed without a transaction, with to excluded. The
	// mutex of assignments guards it.
	skipped struct{ from, to int64 }
	// deadLetterPartition is the partition of the dead-letter topic that stores this partition's dead letters.
	deadLetterPartition topicPartition
	deadLetters         *deadLetterIndex
	// rejected contains the events whose records the target has rejected and that are not dead-lettered yet, with the
	// reasons, by offset.
	rejected map[int64]error
	// isTorn is true if a former owner has left a torn transaction. The partition must not be processed then.
	isTorn bool
	// counts contains the numbers of the dead letters, for Status.
	counts atomic.Pointer[jobs.Counts]
}

func (s *assignment) input() txn.Input { return txn.Input{Topic: s.topic, Partition: s.partition} }

func (s *assignment) updateCounts() {
	var counts jobs.Counts
	s.deadLetters.each(func(_ pointer, state jobs.State) { counts.Include(state) })
	s.counts.Store(&counts)
}

// assignments contains the assigned partitions. It is safe for concurrent use, because the client's callbacks change
// it.
type assignments struct {
	mu          sync.Mutex
	byPartition map[topicPartition]*assignment
	// restoring contains the partitions that the group has assigned, but whose dead letters are still being restored.
	// It is nil until the session has joined the group.
	restoring map[topicPartition]bool
}

// expect records the partitions that a rebalance has added. add is called for them when they have been restored.
func (s *assignments) expect(added map[string][]int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restoring == nil {
		s.restoring = map[topicPartition]bool{}
	}

	for topic, numbers := range added {
		for _, number := range numbers {
			if p := (topicPartition{topic, number}); s.byPartition[p] == nil {
				s.restoring[p] = true
			}
		}
	}
}

// get returns the assignment of a partition, or nil if this member does not own the partition.
func (s *assignments) get(p topicPartition) *assignment {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byPartition[p]
}

// add adds newly assigned partitions. After an interrupted rebalance, the client can report a partition again although
// it was not revoked. Its assignment is kept, because the session may have retried dead letters since the new one was
// read.
func (s *assignments) add(all []*assignment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byPartition == nil {
		s.byPartition = map[topicPartition]*assignment{}
	}

	for _, assigned := range all {
		delete(s.restoring, assigned.topicPartition)
		if s.byPartition[assigned.topicPartition] == nil {
			s.byPartition[assigned.topicPartition] = assigned
		}
	}
}

// remove removes revoked partitions.
func (s *assignments) remove(revoked map[string][]int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for topic, numbers := range revoked {
		for _, number := range numbers {
			delete(s.byPartition, topicPartition{topic, number})
			delete(s.restoring, topicPartition{topic, number})
		}
	}
}

// advance records that the records up to these offsets have been processed or skipped.
func (s *assignments) advance(lastOffsets map[topicPartition]int64) {
	for p, last := range lastOffsets {
		if assigned := s.get(p); assigned != nil {
			assigned.next = last + 1
		}
	}
}

// noteSkipped records that the records up to these offsets have been skipped. Call it before advance.
func (s *assignments) noteSkipped(lastOffsets map[topicPartition]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p, last := range lastOffsets {
		assigned := s.byPartition[p]
		if assigned == nil {
			continue
		}

		if assigned.skipped.to != assigned.next { // records have been processed since
			assigned.skipped.from = assigned.next
		}

		assigned.skipped.to = last + 1
	}
}

// havePassed reports whether the session has joined the group, has restored all its partitions, and has passed the
// offsets in those partitions that it owns. Only the session's goroutine may call it.
func (s *assignments) havePassed(offsets map[topicPartition]int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restoring == nil || len(s.restoring) > 0 {
		return false
	}

	for p, offset := range offsets {
		if assigned := s.byPartition[p]; assigned != nil && assigned.next <= offset {
			return false
		}
	}

	return true
}

// all returns the assigned partitions, in no particular order.
func (s *assignments) all() []*assignment {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.byPartition))
}

// addCounts adds the numbers of the dead-lettered events to total.
func (s *assignments) addCounts(total *jobs.Counts) {
	for _, assigned := range s.all() {
		counts := assigned.counts.Load()
		total.Waiting += counts.Waiting
		total.Blocked += counts.Blocked
		total.Dead += counts.Dead
	}
}
