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
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// watermark lets an ordered lane decide whether a record that has not arrived yet may precede a queued event.
//
// An event may be applied once it is certain that no other partition contains an earlier event. Times do not decrease
// within a partition, so a later event in a partition's queue proves that no earlier event will come from that
// partition. A partition without new records offers no such proof, so the lane requests the end offsets of the
// partitions from the brokers. Every record that was acknowledged before one of the queued events was recorded lies
// before these ends. A partition that has been read up to its end therefore contains nothing more that must precede the
// queued events. This is the watermark of stream processing, derived from offsets instead of a timeout.
type watermark struct {
	// ends contains Kafka's high watermarks, which include open transactions. That is necessary because a caller may
	// get its response before all commit markers of its transaction are written, and may then cause the next event.
	ends kadm.ListedOffsets
	// newestQueued is the time of the newest event that was queued when the ends were requested.
	newestQueued time.Time
}

// endsTimeout limits the request for the end offsets. Revocations wait for that request.
const endsTimeout = 2 * time.Second

// endOfTime is later than all events.
var endOfTime = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)

// hasAllPartitions reports whether there is a worker for each assigned partition. Partitions are missing while they are
// being opened, and after they have stopped.
func (l *lane) hasAllPartitions(workers []*worker) bool {
	return len(workers) == int(l.runner.assigned.Load())
}

// limitToWatermark cuts each partition's window before the first event that must wait for another partition.
func (l *lane) limitToWatermark(workers []*worker, windows []window) {
	newest := make([]time.Time, len(workers)) // the latest time in each window
	queuedThrough := endOfTime                // every partition of events has queued an event at or after this time
	haltTime := endOfTime                     // a partition will halt here, so no later event may be applied
	eachWindow(windows, func(i int) { windows[i].peekAll(workers[i].reader) })
	for i, w := range workers {
		for _, peeked := range windows[i].peeked {
			newest[i] = later(newest[i], peeked.at)
			if peeked.verdict == verdictHalt {
				haltTime = earlier(haltTime, newest[i])
			}
		}

		if w.partition.Source == readmodel.Events {
			queuedThrough = earlier(queuedThrough, newest[i])
		}
	}

	hasAllPartitions := l.hasAllPartitions(workers)
	if hasAllPartitions && l.watermark.needsRefresh(windows, queuedThrough) {
		l.refreshWatermark(workers[0], slices.MaxFunc(newest, time.Time.Compare))
	}

	// Up to readThrough, every partition has either queued a later event or been read to its end.
	readThrough := endOfTime
	for i, w := range workers {
		end, ok := l.watermark.ends.Lookup(w.partition.Topic, w.partition.Number)
		isAtEnd := ok && windows[i].through >= end.Offset
		if w.partition.Source == readmodel.Events && !isAtEnd {
			readThrough = earlier(readThrough, newest[i])
		}
	}

	// mustWait reports whether an event must wait, because another partition may still deliver an earlier event.
	mustWait := func(rec *kgo.Record, eventTime time.Time) bool {
		switch {
		case !hasAllPartitions, eventTime.After(haltTime):
			return true
		case !eventTime.After(queuedThrough):
			return false
		default:
			return eventTime.After(readThrough) || !l.watermark.covers(rec, eventTime)
		}
	}

	for i, w := range workers {
		inTransaction := false // once an event of a transaction may be applied, its other events follow
		for n, rec := range windows[i].records {
			peeked := windows[i].peeked[n]
			isWanted := peeked.verdict != verdictSkip
			if isWanted && !inTransaction && mustWait(rec, peeked.at) {
				windows[i].records = windows[i].records[:n]
				break
			}

			inTransaction = w.isBoundary && (inTransaction || isWanted) && record.Continues(rec)
		}
	}
}

// covers reports whether all records that must precede an event lie before the ends. eventTime is the event's merge
// time. Both the event's offset and its time are checked. The time alone would mislead if an earlier event came from a
// clock that is ahead. The offset alone would mislead if one broker reported its ends later than another.
func (m *watermark) covers(rec *kgo.Record, eventTime time.Time) bool {
	end, ok := m.ends.Lookup(rec.Topic, rec.Partition)
	return ok && rec.Offset < end.Offset && !eventTime.After(m.newestQueued)
}

// needsRefresh reports whether there are queued events, and none of them can be applied with the current ends. Ends are
// not refreshed earlier, because in a busy log the lane would never reach the latest ends.
func (m *watermark) needsRefresh(windows []window, queuedThrough time.Time) bool {
	anyWaiting := false
	for _, next := range windows {
		for n, peeked := range next.peeked {
			if peeked.verdict == verdictSkip {
				continue
			}
			if !peeked.at.After(queuedThrough) || m.covers(next.records[n], peeked.at) {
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

// earlier returns the earlier of two times.
func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}

	return a
}

// later returns the later of two times.
func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}

	return a
}

// mergeTime returns the time by which an event is ordered among the events of other partitions. That is normally its
// recorded time. If the recorded time is far ahead of the broker's timestamp, the writer's clock was wrong, and the
// broker's timestamp is used. Otherwise, in every rebuild, such an event would block its partition until all other
// partitions have been applied.
func mergeTime(recorded time.Time, rec *kgo.Record) time.Time {
	if recorded.Sub(rec.Timestamp) > wire.MaxClockSkew {
		return rec.Timestamp
	}

	return recorded
}

// Merge returns the events, outcomes and gaps of several batches as one batch. Events are ordered by recorded time, and
// the events of one partition keep their order. The other fields of the result are not set. If there is only one batch,
// Merge returns that batch unchanged.
func Merge(steps []Step) *readmodel.Batch {
	if len(steps) == 1 {
		return steps[0].Batch
	}

	type timedEvent struct {
		event *event.Recorded
		at    time.Time
	}

	merged := &readmodel.Batch{Gaps: map[event.StreamKey]bool{}}
	var events []timedEvent
	for _, step := range steps {
		var at time.Time
		for i := range step.Batch.Events {
			e := &step.Batch.Events[i]
			at = later(at, cmp.Or(step.Batch.CorrectedTimes[e.Offset], e.RecordedTime))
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
