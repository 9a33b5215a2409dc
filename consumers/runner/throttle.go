package runner

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// A sink that refuses an event stores nothing, so its batch must be submitted again without that event. For a large
// batch with many bad events, that would take quadratic time and commit nothing until the end. A round is therefore
// repeated only once. If it is refused again, it is dropped, and its partitions continue with batches of one command.
// The batch size doubles with each batch that has no refusal, as in TCP's slow start. A batch is at most twice as large
// as a committed one before it, so the wasted work is proportional to the progress.

// errThrottled means that a round was refused repeatedly, and must be drafted again with smaller batches.
var errThrottled = errors.New("the round has too many refused events")

// canThrottle reports whether a round can be drafted with smaller batches.
func canThrottle(round []*worker) bool {
	return slices.ContainsFunc(round, func(w *worker) bool { return w.batchLimit > 1 })
}

// throttle drops the batch, and limits the next one to one command.
func (w *worker) throttle() {
	w.begin()
	w.batchLimit = 1
}

// growBatchLimit raises the limit after the current batch has been applied or passed.
func (w *worker) growBatchLimit() {
	if w.hadRefusal {
		return
	}

	doubled := 2 * (w.records + w.retried)
	w.batchLimit = min(max(w.batchLimit, doubled), w.r.cfg.BatchRecords)
}

// throttledAt reports whether a batch of n records must end after its last record because the partition is throttled.
// It does not end within a command, because a deferred constraint may hold only after all of the command's events.
func (w *worker) throttledAt(n int, last *kgo.Record) bool {
	return n >= w.batchLimit && (w.p.Source == Outcomes || !record.MidCommand(last))
}
