package runner

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// A sink that rejects an event stores nothing, so its batch must be submitted again without that event. For a large
// batch with many bad events, that would take quadratic time and commit nothing until the end. The batches of an
// iteration are therefore repeated only once. If the sink rejects events again, the batches are dropped, and their
// partitions continue with batches of one command. The batch size doubles with each batch that has no rejection, as in
// TCP's slow start. A batch is at most twice as large as an earlier committed batch, so the wasted work is proportional
// to the progress.

// errThrottled means that the sink rejected events repeatedly, so smaller batches must be drafted.
var errThrottled = errors.New("the batches contain too many rejected events")

// canThrottle reports whether any of the workers can draft a smaller batch.
func canThrottle(drafted []*worker) bool {
	return slices.ContainsFunc(drafted, func(w *worker) bool { return w.batchLimit > 1 })
}

// throttle drops the batch, and limits the next batch to one command.
func (w *worker) throttle() {
	w.becomeIdle()
	w.batchLimit = 1
}

// growBatchLimit raises the limit to twice the size of the batch that has just been applied or skipped. It does nothing
// if the sink has rejected an event of that batch.
func (w *worker) growBatchLimit() {
	if w.hadRejection {
		return
	}

	doubled := 2 * (w.recordCount + w.retryCount)
	w.batchLimit = min(max(w.batchLimit, doubled), w.runner.cfg.BatchRecords)
}

// isThrottledAt reports whether a batch of n records must end after its last record because the partition is throttled.
// A batch does not end within a command, because a deferred SQL constraint may hold only after all of the command's
// events.
func (w *worker) isThrottledAt(n int, last *kgo.Record) bool {
	return n >= w.batchLimit && (w.partition.Source == readmodel.Outcomes || !record.MidCommand(last))
}
