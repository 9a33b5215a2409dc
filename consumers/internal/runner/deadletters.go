package runner

import (
	"cmp"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// deadLetterIndex is a copy in memory of a partition's dead letters, by stream and in offset order.
type deadLetterIndex struct {
	byStream map[event.StreamKey]*streamLetters
	// blockedStreams is the number of streams with dead letters that are not dropped.
	blockedStreams int
	// loaded is the number of dead letters at the last call of load.
	loaded int
}

// streamLetters contains the dead letters of one stream.
type streamLetters struct {
	// letters contains the dead letters that block the stream, in offset order.
	letters []readmodel.DeadLetter
	// dropped contains the offsets of the events that an operator has dropped.
	dropped []int64
}

// load replaces the contents of the index.
func (d *deadLetterIndex) load(letters []readmodel.DeadLetter) {
	*d = deadLetterIndex{loaded: len(letters)}
	for _, letter := range letters {
		d.add(letter)
	}
}

// add adds a dead letter, or replaces the dead letter with the same offset.
func (d *deadLetterIndex) add(letter readmodel.DeadLetter) {
	if d.byStream == nil {
		d.byStream = map[event.StreamKey]*streamLetters{}
	}

	entry := d.byStream[letter.Stream]
	if entry == nil {
		entry = &streamLetters{}
		d.byStream[letter.Stream] = entry
	}

	if letter.Dropped {
		entry.dropped = append(entry.dropped, letter.Offset)
		return
	}

	i, found := searchOffset(entry.letters, letter.Offset)
	if found {
		entry.letters[i] = letter
		return
	}

	entry.letters = slices.Insert(entry.letters, i, letter)
	if len(entry.letters) == 1 {
		d.blockedStreams++
	}
}

// remove removes a stream's dead letters at the given offsets.
func (d *deadLetterIndex) remove(stream event.StreamKey, offsets []int64) {
	entry := d.byStream[stream]
	if entry == nil {
		return
	}

	isRemoved := func(offset int64) bool { return slices.Contains(offsets, offset) }
	wasBlocked := len(entry.letters) > 0
	entry.letters = slices.DeleteFunc(entry.letters, func(letter readmodel.DeadLetter) bool {
		return isRemoved(letter.Offset)
	})
	entry.dropped = slices.DeleteFunc(entry.dropped, isRemoved)

	if wasBlocked && len(entry.letters) == 0 {
		d.blockedStreams--
	}
	if len(entry.letters) == 0 && len(entry.dropped) == 0 {
		delete(d.byStream, stream)
	}
}

// lettersOf returns a stream's dead letters that are not dropped.
func (d *deadLetterIndex) lettersOf(stream event.StreamKey) []readmodel.DeadLetter {
	if entry := d.byStream[stream]; entry != nil {
		return entry.letters
	}

	return nil
}

// find returns the dead letter at an offset. It returns the zero value and false if there is none, or if it is dropped.
func (d *deadLetterIndex) find(stream event.StreamKey, offset int64) (readmodel.DeadLetter, bool) {
	letters := d.lettersOf(stream)
	i, found := searchOffset(letters, offset)
	if !found {
		return readmodel.DeadLetter{}, false
	}

	return letters[i], true
}

// containsAll reports whether each dead letter of another index is still a dead letter in this one. Dropped events do
// not count.
func (d *deadLetterIndex) containsAll(other *deadLetterIndex) bool {
	for stream, entry := range other.byStream {
		for _, letter := range entry.letters {
			if _, found := d.find(stream, letter.Offset); !found {
				return false
			}
		}
	}

	return true
}

// droppedOffsets returns the offsets of a stream's dropped events.
func (d *deadLetterIndex) droppedOffsets(stream event.StreamKey) []int64 {
	if len(d.byStream) == 0 {
		return nil
	}

	if entry := d.byStream[stream]; entry != nil {
		return entry.dropped
	}

	return nil
}

// due returns up to limit dead letters of the streams that must be retried. The result is in offset order, so the limit
// cuts off only the later dead letters of a stream.
func (d *deadLetterIndex) due(source readmodel.Source, limit int) []readmodel.DeadLetter {
	var due []readmodel.DeadLetter
	for _, entry := range d.byStream {
		if !entry.isDue() {
			continue
		}

		// An outcome that fails again does not end the retry of its stream. So the outcomes before the first mark have
		// had their attempt, and would otherwise be retried for ever.
		first := 0
		if source == readmodel.Outcomes {
			first = max(0, slices.IndexFunc(entry.letters, isMarked))
		}

		// Only an operator has a failed event retried. After a restore, it can follow events that were never tried.
		letters := entry.letters[first:]
		firstFailed := slices.IndexFunc(letters, func(letter readmodel.DeadLetter) bool { return letter.Attempts > 0 })
		if firstFailed >= 0 && !slices.ContainsFunc(letters, isMarked) {
			letters = letters[:firstFailed]
		}

		due = append(due, letters...)
	}

	slices.SortFunc(due, compareLetters)
	if len(due) > limit {
		due = due[:limit]
	}

	return due
}

// isDue reports whether the stream must be retried. That is the case if an operator has marked one of its dead letters,
// or if its first event has never been tried. The latter happens when an event is dead-lettered behind another event
// that an operator drops at the same time. s may be nil.
func (s *streamLetters) isDue() bool {
	if s == nil || len(s.letters) == 0 {
		return false
	}

	return s.letters[0].Attempts == 0 || slices.ContainsFunc(s.letters, isMarked)
}

func isMarked(letter readmodel.DeadLetter) bool { return letter.Retry }

// compareLetters orders dead letters by offset.
func compareLetters(a, b readmodel.DeadLetter) int { return cmp.Compare(a.Offset, b.Offset) }

// searchOffset is slices.BinarySearch for dead letters in offset order.
func searchOffset(letters []readmodel.DeadLetter, offset int64) (index int, found bool) {
	return slices.BinarySearchFunc(letters, offset, func(letter readmodel.DeadLetter, offset int64) int {
		return cmp.Compare(letter.Offset, offset)
	})
}
