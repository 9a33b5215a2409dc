package reactors

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// recordsError is a failure to read or process specific records. The next session polls the same records again, and
// may fail in the same way.
type recordsError struct {
	// lastOffsets contains the offset of the last of these records in each partition.
	lastOffsets map[topicPartition]int64
	err         error
}

func (e *recordsError) Error() string { return e.err.Error() }
func (e *recordsError) Unwrap() error { return e.err }

// lastOffsets returns the offset of the last polled record in each partition.
func lastOffsets(fetches kgo.Fetches) map[topicPartition]int64 {
	offsets := map[topicPartition]int64{}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) > 0 {
			offsets[topicPartition{p.Topic, p.Partition}] = p.Records[len(p.Records)-1].Offset
		}
	})
	return offsets
}

// recordFailure records why the reactor does not work.
func (r *Reactor) recordFailure(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.failingSince.IsZero() {
		r.mu.failingSince = time.Now()
	}

	r.mu.failedOffsets = nil
	if failed, ok := errors.AsType[*recordsError](err); ok {
		r.mu.failedOffsets = failed.lastOffsets
	}

	tooLarge, unreadable := errors.AsType[*kgo.ErrDecompressTooLarge](err)
	if unreadable {
		r.mu.failedOffsets = map[topicPartition]int64{{tooLarge.Topic, tooLarge.Partition}: tooLarge.Offset}
	}

	r.mu.status.Reason = err.Error()
	r.mu.serverFault = !unreadable && (errors.Is(err, event.ErrUnavailable) || errors.Is(err, event.ErrOutcomeUnknown))
}

// clearFailureIfRecovered clears the last failure if the session has got past its cause. The session's goroutine calls
// it after each poll that ended without an error.
//
// Such a poll alone does not show a recovery: it may be empty, or contain only other partitions, because the records
// that failed have not been fetched again yet. Clearing the failure then would restart the time that
// Config.UnreadyAfter measures, and a reactor that fails at every attempt would stay ready.
func (r *Reactor) clearFailureIfRecovered(owned *assignments) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.failingSince.IsZero() || !owned.havePassed(r.mu.failedOffsets) {
		return
	}

	r.mu.status.Reason = ""
	r.mu.failingSince = time.Time{}
	r.mu.failedOffsets = nil
}
