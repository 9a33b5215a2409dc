package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// drainLimit is how many parked events are retried in one batch, drainWithin how long it may take to read them.
const (
	drainLimit  = 500
	drainWithin = time.Minute
)

// retry is a parked event that is due to be retried. rec is nil if the record has expired.
type retry struct {
	DeadLetter
	rec *kgo.Record
}

// loadRetries looks for parked streams that an operator has marked, and reads their events from the log again. It
// reports whether w.retries has any. They are kept for the next batches, because a throttled batch takes only a few.
func (w *worker) loadRetries() bool {
	if len(w.retries) > 0 {
		return true
	}
	if !w.draining && (!w.parked.any() || time.Since(w.lookedAt) < w.r.cfg.DeadLetterPollInterval) {
		return false
	}

	ctx, cancel := context.WithTimeout(w.serving, drainWithin)
	defer cancel()
	defer context.AfterFunc(w.lane.ctx, cancel)()
	if !w.draining && !w.look(ctx) {
		return false
	}

	if due := w.parked.due(drainLimit); len(due) > 0 {
		began := time.Now()
		var err error
		w.retries, err = w.reread(ctx, due)
		if errors.Is(err, event.ErrCorrupt) {
			w.fatal = err
		} else if err != nil && w.serving.Err() == nil {
			w.log.Warn("parked events could not be read again", "error", err)
			w.lookedAt = time.Now().Add(time.Since(began)) // the lane's other partitions have waited that long
		}
	}

	w.draining = len(w.retries) > 0
	return w.draining
}

// consumeRetries removes the first n retries, which have been stored, and those of streams that were parked again.
func (w *worker) consumeRetries(n int) {
	if n == 0 {
		return
	}

	w.retries = slices.Delete(w.retries, 0, n)
	w.retries = slices.DeleteFunc(w.retries, func(r retry) bool { return !w.parked.byStream[r.Stream].isDue() })
}

// retryCounts returns how many of its retries each worker may put into its next batch. In an ordered lane, no event
// passes an earlier one that a throttled partition has left for a later round. At least one count is positive.
func (l *lane) retryCounts(workers []*worker) []int {
	counts := make([]int, len(workers))
	for i, w := range workers {
		n := 1
		for n < len(w.retries) && (w.retries[n-1].rec == nil || !w.throttledAt(n, w.retries[n-1].rec)) {
			n++
		}

		counts[i] = n
	}

	if !l.r.cfg.Ordered {
		return counts
	}

	times := make([][]time.Time, len(workers))
	horizon := never
	for i, w := range workers {
		times[i] = w.retryTimes()
		if counts[i] < len(w.retries) {
			horizon = earlier(horizon, times[i][counts[i]])
		}
	}

	for i := range workers {
		for counts[i] > 0 && times[i][counts[i]-1].After(horizon) {
			counts[i]--
		}
	}

	return counts
}

// retryTimes returns the times by which the retries are merged. They do not decrease.
func (w *worker) retryTimes() []time.Time {
	times := make([]time.Time, len(w.retries))
	var latest time.Time
	for i, r := range w.retries {
		if r.rec != nil {
			at, _ := w.read.place(r.rec)
			latest = later(latest, at)
		}

		times[i] = latest
	}

	return times
}

// look reads the parked pointers again, and reports whether it could. If the store is down, the next batch shows it.
func (w *worker) look(ctx context.Context) bool {
	pointers, err := w.session.DeadLetters(ctx)
	w.lookedAt = time.Now()
	if err != nil {
		if w.serving.Err() == nil {
			w.log.Warn("reading the parked events failed", "error", err)
		}

		return false
	}

	w.parked.load(pointers)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.status.DeadLetteredStreams = w.parked.streams()
	return true
}

// reread reads the records of parked events.
func (w *worker) reread(ctx context.Context, due []DeadLetter) ([]retry, error) {
	due, expired, err := w.unexpired(ctx, due)
	if err != nil {
		return nil, err
	}

	offsets := make([]int64, len(due))
	for i, ptr := range due {
		offsets[i] = ptr.Offset
	}

	recs, err := partitionlog.At(ctx, w.r.cfg.Client, w.p.Topic, w.p.Number, offsets)
	if err != nil {
		return nil, fmt.Errorf("parked events: %w", err)
	}

	var retries []retry
	for _, ptr := range expired {
		retries = append(retries, retry{DeadLetter: ptr})
	}

	for i, rec := range recs {
		retries = append(retries, retry{DeadLetter: due[i], rec: rec})
	}

	return retries, nil
}

// draftRetries drafts a batch from the first n retries. Its From and To are equal.
func (w *worker) draftRetries(n int) {
	b := w.begin()
	w.drafted, w.retried = true, n
	var due []DeadLetter
	for _, r := range w.retries[:n] {
		ptr, rec := r.DeadLetter, r.rec
		if rec == nil {
			w.unpark[ptr.Stream] = append(w.unpark[ptr.Stream], ptr.Offset)
			continue
		}

		due = append(due, ptr)
		if w.p.Source == Outcomes {
			o, v, err := w.read.outcome(rec)
			switch v {
			case apply:
				b.Outcomes = append(b.Outcomes, o)
				fallthrough
			case pass:
				w.unpark[ptr.Stream] = append(w.unpark[ptr.Stream], ptr.Offset)
			default:
				b.AddDeadLetters = append(b.AddDeadLetters, refused(ptr.Stream, ptr.Offset, err, ptr.Attempts+1))
			}

			continue
		}

		if from, fresh := w.fresh[ptr.Stream]; fresh {
			q := behind(ptr.Stream, ptr.Offset, from)
			q.Attempts = ptr.Attempts
			b.AddDeadLetters = append(b.AddDeadLetters, q)
			continue
		}

		b.Events = extend(b.Events)
		e := &b.Events[len(b.Events)-1]
		v, err := w.read.envelope(rec, &e.Envelope)
		if v == apply {
			err = w.read.body(e)
		}

		if v == pass || v == foreign { // the current code does not want it
			b.Events = b.Events[:len(b.Events)-1]
			w.unpark[ptr.Stream] = append(w.unpark[ptr.Stream], ptr.Offset)
			continue
		}

		if err != nil {
			b.Events = b.Events[:len(b.Events)-1]
			w.fresh[ptr.Stream] = ptr.Offset
			b.AddDeadLetters = append(b.AddDeadLetters, refused(ptr.Stream, ptr.Offset, err, ptr.Attempts+1))
			continue
		}

		w.unpark[ptr.Stream] = append(w.unpark[ptr.Stream], ptr.Offset)
		if dropped := w.parked.gap(ptr.Stream); dropped != nil && !b.Gaps[ptr.Stream] {
			w.allowGap(b, ptr.Stream, dropped)
		}
	}

	w.carryMarks(b, due)
	w.settle(b)
}

// unexpired splits the pointers into those whose records the log still has, and those whose records have expired. Only
// outcomes expire.
func (w *worker) unexpired(ctx context.Context, due []DeadLetter) (there, expired []DeadLetter, err error) {
	if w.p.Source != Outcomes {
		return due, nil, nil
	}

	starts, err := partitionlog.Starts(ctx, w.r.kafka.adm, w.p.Number, w.p.Topic)
	if err != nil {
		return nil, nil, fmt.Errorf("parked outcomes: %w", err)
	}

	start := starts[w.p.Topic]
	n, _ := slices.BinarySearchFunc(due, start, func(p DeadLetter, start int64) int {
		return cmp.Compare(p.Offset, start)
	})
	if n > 0 {
		w.log.Warn("parked outcomes expired before they could be retried; they are dropped",
			"count", n, "from", due[0].Offset, "start", start)
	}

	return due[n:], due[:n], nil
}

// carryMarks marks, for each stream, the first pointer that did not fit into this batch, so that the next drain
// continues there, even after a restart.
func (w *worker) carryMarks(b *Batch, due []DeadLetter) {
	last := map[event.StreamKey]int64{}
	for _, ptr := range due {
		last[ptr.Stream] = ptr.Offset
	}

	for stream, offset := range last {
		pointers := w.parked.byStream[stream].pointers
		if i := slices.IndexFunc(pointers, func(p DeadLetter) bool {
			return p.Offset > offset
		}); i >= 0 && !pointers[i].Retry {
			next := pointers[i]
			next.Retry = true
			b.AddDeadLetters = append(b.AddDeadLetters, next)
		}
	}
}
