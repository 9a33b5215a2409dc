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

// merge is what an ordered lane knows about the records that it has not got yet.
//
// An event may be applied once every other partition has shown that it has no earlier one. Times do not go back within
// a partition, so a later event in its queue shows that. A partition that is quiet cannot, so the lane asks the brokers
// where the partitions end. Whatever was acknowledged before one of the queued events was recorded lies before these
// ends. So a partition that has been read up to its end has nothing more that must precede them. This is the watermark
// of stream processing, taken from offsets instead of a timeout.
type merge struct {
	// ends are the high watermarks, which include open transactions, because a caller may get its response before the
	// last of the transaction's markers is written. They were asked for when the queues had events up to the time
	// asked.
	ends  kadm.ListedOffsets
	asked time.Time
}

// askWithin is the timeout for the ends. Revocations wait for it.
const askWithin = 2 * time.Second

// never is later than all events.
var never = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)

// limit cuts the windows of the partitions before the first event that must wait for another partition.
func (l *lane) limit(workers []*worker, windows []window) {
	// newest is the latest time in each window, and shown the least of them. Nothing may pass stop, where a partition
	// will halt.
	newest := make([]time.Time, len(workers))
	shown := never
	stop := never
	for i, w := range workers {
		for _, rec := range windows[i].records {
			at, v := w.read.place(rec)
			newest[i] = later(newest[i], at)
			if v == halt {
				stop = earlier(stop, newest[i])
			}
		}

		if w.p.Source == Events {
			shown = earlier(shown, newest[i])
		}
	}

	whole := len(workers) == int(l.r.assigned.Load()) // otherwise some are being opened, or have stopped
	if whole && l.merge.spent(workers, windows, shown) {
		l.ask(workers[0], slices.MaxFunc(newest, time.Time.Compare))
	}

	// Up to read, every partition has either a later event or nothing more before its end.
	read := never
	for i, w := range workers {
		if end, ok := l.merge.ends.Lookup(w.p.Topic, w.p.Number); w.p.Source == Events &&
			(!ok || windows[i].through < end.Offset) {
			read = earlier(read, newest[i])
		}
	}

	for i, w := range workers {
		begun := false // an event of the current transaction may be applied, so the others follow it
		for n, rec := range windows[i].records {
			at, v := w.read.place(rec)
			if v != pass && !begun &&
				(!whole || at.After(stop) || at.After(shown) && (at.After(read) || !l.merge.covers(rec, at))) {
				windows[i].records = windows[i].records[:n]
				break
			}

			begun = w.boundary && (begun || v != pass) && record.Continues(rec)
		}
	}
}

// covers reports whether everything that must precede an event lies before the ends. The time alone would not show that
// after an event from a clock that is ahead, and the offset alone not if one broker has responded later than another.
func (m *merge) covers(rec *kgo.Record, at time.Time) bool {
	end, ok := m.ends.Lookup(rec.Topic, rec.Partition)
	return ok && rec.Offset < end.Offset && !at.After(m.asked)
}

// spent reports whether events wait, and all of them for new ends. Ends that are still of use are kept, because new
// ones would move away as fast as they are approached.
func (m *merge) spent(workers []*worker, windows []window, shown time.Time) (waiting bool) {
	for i, w := range workers {
		for _, rec := range windows[i].records {
			at, v := w.read.place(rec)
			if v == pass {
				continue
			}
			if !at.After(shown) || m.covers(rec, at) {
				return false
			}

			waiting = true
			break
		}
	}

	return waiting
}

// ask gets the ends of all partitions. A failure shows in the status of w, and delays the lane.
func (l *lane) ask(w *worker, latest time.Time) {
	ctx, cancel := context.WithTimeout(w.serving, askWithin)
	defer cancel()
	ends, err := l.r.kafka.ends(ctx, false, l.r.topics...)
	if err != nil {
		w.retryLater(err)
		return
	}

	w.recovered()
	l.merge = merge{ends, latest}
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

// orderOf returns the time by which an event is merged. That is its recorded time, unless the broker's clock shows that
// to be wrong. An event from the future would hold back its partition until all others have been applied, in every
// rebuild.
func orderOf(recorded time.Time, rec *kgo.Record) time.Time {
	if recorded.Sub(rec.Timestamp) > event.MaxClockSkew {
		return rec.Timestamp
	}

	return recorded
}

// Merge returns the events, outcomes and gaps of several batches as one batch. Events are ordered by recorded time, and
// those of one partition stay in their order. The other fields are not set, unless there is only one batch, which is
// returned itself.
func Merge(steps []Step) *Batch {
	if len(steps) == 1 {
		return steps[0].Batch
	}

	all := &Batch{Gaps: map[event.StreamKey]bool{}}
	type place struct {
		e  *event.Recorded
		at time.Time
	}
	var places []place
	for _, s := range steps {
		var at time.Time
		for i := range s.Batch.Events {
			e := &s.Batch.Events[i]
			at = later(at, cmp.Or(s.Batch.corrected[e.Offset], e.RecordedTime))
			places = append(places, place{e, at})
		}

		all.Outcomes = append(all.Outcomes, s.Batch.Outcomes...)
		maps.Copy(all.Gaps, s.Batch.Gaps)
	}

	slices.SortStableFunc(places, func(a, b place) int { return a.at.Compare(b.at) })
	all.Events = make([]event.Recorded, len(places))
	for i, p := range places {
		all.Events[i] = *p.e
	}

	return all
}
