package runner

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// watermark lets an ordered lane decide whether a record that has not arrived yet may precede a queued event.
//
// An event may be applied once it is certain that no other partition contains an earlier event. Times do not decrease
// within a partition, so a later event in a partition's queue proves this. A quiet partition has no such event, so the
// lane requests the end offsets of the partitions from the brokers. Every record that was acknowledged before one of
// the queued events was recorded lies before these ends. A partition that has been read up to its end therefore
// contains nothing more that must precede the queued events. This is the watermark of stream processing, derived from
// offsets instead of a timeout.
type watermark struct {
	// ends are Kafka's high watermarks. They include open transactions, because a caller may get its response before
	// the last of the transaction's markers is written.
	ends kadm.ListedOffsets
	// newestQueued is the time of the newest event that was queued when the ends were requested.
	newestQueued time.Time
}

// endsTimeout limits the request for the end offsets. Revocations wait for that request.
const endsTimeout = 2 * time.Second

// endOfTime is later than all events.
var endOfTime = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)

// limitToWatermark cuts each partition's window before the first event that must wait for another partition.
func (l *lane) limitToWatermark(workers []*worker, windows []window) {
	newest := make([]time.Time, len(workers)) // the latest time in each window
	queuedThrough := endOfTime                // every partition of events has queued an event at or after this time
	haltTime := endOfTime                     // a partition will halt here, so no later event may be applied
	for i, w := range workers {
		for _, rec := range windows[i].records {
			at, verdict := w.reader.peek(rec)
			newest[i] = later(newest[i], at)
			if verdict == verdictHalt {
				haltTime = earlier(haltTime, newest[i])
			}
		}

		if w.partition.Source == Events {
			queuedThrough = earlier(queuedThrough, newest[i])
		}
	}

	// Partitions are missing while they are being opened, and after they have stopped.
	hasAllPartitions := len(workers) == int(l.runner.assigned.Load())
	if hasAllPartitions && l.watermark.needsRefresh(workers, windows, queuedThrough) {
		l.refreshWatermark(workers[0], slices.MaxFunc(newest, time.Time.Compare))
	}

	// Up to readThrough, every partition has either queued a later event or been read to its end.
	readThrough := endOfTime
	for i, w := range workers {
		end, ok := l.watermark.ends.Lookup(w.partition.Topic, w.partition.Number)
		isAtEnd := ok && windows[i].through >= end.Offset
		if w.partition.Source == Events && !isAtEnd {
			readThrough = earlier(readThrough, newest[i])
		}
	}

	mustWait := func(rec *kgo.Record, at time.Time) bool {
		switch {
		case !hasAllPartitions, at.After(haltTime):
			return true
		case !at.After(queuedThrough):
			return false
		default:
			return at.After(readThrough) || !l.watermark.covers(rec, at)
		}
	}

	for i, w := range workers {
		inTransaction := false // once an event of a transaction may be applied, its other events follow
		for n, rec := range windows[i].records {
			at, verdict := w.reader.peek(rec)
			isWanted := verdict != verdictSkip
			if isWanted && !inTransaction && mustWait(rec, at) {
				windows[i].records = windows[i].records[:n]
				break
			}

			inTransaction = w.isBoundary && (inTransaction || isWanted) && record.Continues(rec)
		}
	}
}

// covers reports whether all records that must precede an event lie before the ends. The time alone is not enough after
// an event from a clock that is ahead. The offset alone is not enough if one broker responded later than another.
func (m *watermark) covers(rec *kgo.Record, at time.Time) bool {
	end, ok := m.ends.Lookup(rec.Topic, rec.Partition)
	return ok && rec.Offset < end.Offset && !at.After(m.newestQueued)
}

// needsRefresh reports whether there are queued events, and all of them wait for new ends. Ends that are still useful
// are kept, because new ends would move away as fast as the lane approaches them.
func (m *watermark) needsRefresh(workers []*worker, windows []window, queuedThrough time.Time) bool {
	anyWaiting := false
	for i, w := range workers {
		for _, rec := range windows[i].records {
			at, verdict := w.reader.peek(rec)
			if verdict == verdictSkip {
				continue
			}
			if !at.After(queuedThrough) || m.covers(rec, at) {
				return false
			}

			anyWaiting = true
			break
		}
	}

	return anyWaiting
}

// refreshWatermark requests the ends of all partitions. A failure appears in the status of w, and delays the lane.
func (l *lane) refreshWatermark(w *worker, newestQueued time.Time) {
	ctx, cancel := context.WithTimeout(w.serving, endsTimeout)
	defer cancel()

	ends, err := l.runner.kafka.ends(ctx, readUncommitted, l.runner.topics...)
	if err != nil {
		w.retryLater(err)
		return
	}

	w.recordSuccess()
	l.watermark = watermark{ends: ends, newestQueued: newestQueued}
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}

	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}

	return a
}

// mergeTime returns the time by which an event is merged. That is its recorded time, unless the broker's clock shows
// that the recorded time is wrong. In every rebuild, an event from the future would otherwise hold back its partition
// until all other partitions have been applied.
func mergeTime(recorded time.Time, rec *kgo.Record) time.Time {
	if recorded.Sub(rec.Timestamp) > event.MaxClockSkew {
		return rec.Timestamp
	}

	return recorded
}

// Merge returns the events, outcomes and gaps of several batches as one batch. Events are ordered by recorded time, and
// the events of one partition keep their order. The other fields of the result are not set. If there is only one batch,
// Merge returns that batch unchanged.
func Merge(steps []Step) *Batch {
	if len(steps) == 1 {
		return steps[0].Batch
	}

	type timedEvent struct {
		event *event.Recorded
		at    time.Time
	}

	merged := &Batch{Gaps: map[event.StreamKey]bool{}}
	var events []timedEvent
	for _, step := range steps {
		var at time.Time
		for i := range step.Batch.Events {
			e := &step.Batch.Events[i]
			at = later(at, cmp.Or(step.Batch.correctedTimes[e.Offset], e.RecordedTime))
			events = append(events, timedEvent{event: e, at: at})
		}

		merged.Outcomes = append(merged.Outcomes, step.Batch.Outcomes...)
		maps.Copy(merged.Gaps, step.Batch.Gaps)
	}

	slices.SortStableFunc(events, func(a, b timedEvent) int { return a.at.Compare(b.at) })
	merged.Events = make([]event.Recorded, len(events))
	for i, timed := range events {
		merged.Events[i] = *timed.event
	}

	return merged
}
