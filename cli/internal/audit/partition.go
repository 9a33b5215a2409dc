package audit

import (
	"context"
	"errors"
	"iter"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/kafka/logtail"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// settleTimeout is how long an audit waits for an open transaction.
const settleTimeout = time.Minute

// partitionAudit checks one partition.
type partitionAudit struct {
	// source has the offsets of step 4 in the package documentation, and checkedEnd has those of step 2.
	source     logtail.Partition
	checkedEnd map[string]int64

	report *Report
	result Partition
	copies []*eventCopy
	// oldHistory is nil, unless the history is older than the partition's last recovery.
	oldHistory *cursor[event.Envelope]
	// previous is the partition in an earlier report, or the zero value.
	previous Partition
	progress func(offset int64)
	// versions contains the last version of each stream.
	versions spill.Map[event.StreamKey]
}

// addCopy adds a copy to compare. eventCopy describes the arguments.
func (a *partitionAudit) addCopy(source Source, events *cursor[event.Envelope], end int64, count *int64) {
	a.copies = append(a.copies, &eventCopy{
		source:    source,
		report:    a.report,
		partition: a.source.Number,
		events:    events,
		end:       end,
		count:     count,
	})
}

// settle runs steps 2 and 3 in the package documentation. It returns the offsets of step 2, and sets those of step 4 in
// source.
func settle(ctx context.Context, source *logtail.Partition, witnesses ...logtail.Witness) (map[string]int64, error) {
	admin := kadm.NewClient(source.Client)
	ends, err := partitionlog.Ends(ctx, admin, source.Number, source.Topics.Events, source.Topics.Outcomes)
	if err != nil {
		return nil, err
	}

	settling, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for topic, end := range ends {
		span := partitionlog.Span{Topic: topic, Partition: source.Number, To: end}
		if err := partitionlog.AwaitSettled(settling, admin, span); err != nil {
			return nil, err
		}
	}

	return ends, source.AwaitRepair(ctx, witnesses...)
}

// run completes a.result, and adds the differences to the report.
func (a *partitionAudit) run(ctx context.Context) (err error) {
	defer a.versions.Close()
	if a.checkedEnd, err = settle(ctx, &a.source); err != nil {
		return err
	}

	topics := a.source.Topics
	if start := a.source.Start[topics.Events]; start > a.source.Recovery.FirstEvent() {
		a.report.add(InLog, a.result.String(), "the events before offset %d were deleted", start)
	}

	a.result.End = a.checkedEnd[topics.Events]
	a.result.IsRecovered = a.source.Recovery != nil
	begin := a.source.Recovery.Beginning()
	var errs []error
	outcomes := &outcomeCheck{
		report:      a.report,
		outcomes:    newCursor(a.readOutcomes(ctx, begin.Outcomes)),
		eventsEnd:   a.result.End,
		outcomesEnd: a.checkedEnd[topics.Outcomes],
		nextOffset:  begin.Outcomes,
		start: func() int64 {
			starts, err := partitionlog.Starts(ctx, kadm.NewClient(a.source.Client), a.source.Number, topics.Outcomes)
			errs = append(errs, err)
			return starts[topics.Outcomes]
		},
	}
	defer outcomes.outcomes.stop()

	err = a.readEvents(ctx, func(logged *event.Envelope) {
		if logged.Offset >= begin.Events {
			a.listLostEvents()
			outcomes.compare(logged)
		}
		if logged.Offset < a.result.End {
			a.checkEvent(logged)
		}
	})
	if err != nil {
		return err
	}

	a.listLostEvents()
	if a.oldHistory != nil {
		errs = append(errs, a.oldHistory.err)
	}

	outcomes.skipTo(math.MaxInt64)
	a.result.Outcomes = outcomes.count
	errs = append(errs, outcomes.outcomes.err, a.versions.Err())
	for _, c := range a.copies {
		c.skipTo(math.MaxInt64)
		errs = append(errs, c.events.err)
	}

	return errors.Join(errs...)
}

// listLostEvents lists the events that only the old history has. It must be called at the beginning of the generation,
// because later events use the lost versions again. Further calls do nothing.
func (a *partitionAudit) listLostEvents() {
	for old := a.oldHistory; old != nil && old.head != nil && old.head.Partition <= a.source.Number; {
		copied := old.take()
		a.result.History++
		if last, _ := a.versions.Get(copied.Key()); int64(copied.Version) > last[0] {
			detail := "the log has lost it; its command was " + copied.CausationID
			a.report.list(Difference{Source: InOldHistory, Subject: nameOf(copied), Detail: detail})
		}
	}
}

// readEvents visits the events, and computes and checks the digests.
func (a *partitionAudit) readEvents(ctx context.Context, visit func(*event.Envelope)) error {
	current := newDigest(a.result.End)
	previous := newDigest(a.previous.End)
	span := a.source.Span(a.source.Topics.Events, 0)
	var names record.Names
	var logged event.Envelope
	err := partitionlog.Read(ctx, a.source.Client, span, nil, func(rec *kgo.Record) error {
		if a.result.Events%offsetsPerProgressReport == 0 {
			a.progress(rec.Offset)
		}

		current.add(rec)
		previous.add(rec)
		if record.ParseEvent(rec, a.source.Log, &names, &logged) == nil { // All readers skip other records.
			visit(&logged)
		}

		return nil
	})

	a.result.Digest = current.String()
	if a.previous.Digest != "" && a.previous.Digest != previous.String() {
		a.report.add(InPrevious, a.result.String(), "the events before offset %d have changed", a.previous.End)
	}

	return err
}

// checkEvent checks the version of an event, and its copies.
func (a *partitionAudit) checkEvent(logged *event.Envelope) {
	a.result.Events++
	last, isKnown := a.versions.Get(logged.Key())
	lacksStart := !isKnown && a.source.Start[a.source.Topics.Events] > 0
	if int64(logged.Version) != last[0]+1 && !lacksStart {
		a.report.add(InLog, nameOf(logged), "it follows version %d", last[0])
	}

	a.versions.Set(logged.Key(), spill.Value{int64(logged.Version)})
	for _, c := range a.copies {
		c.compare(logged)
	}
}

// readOutcomes iterates over the outcomes from an offset on.
func (a *partitionAudit) readOutcomes(ctx context.Context, from int64) iter.Seq2[*wire.Outcome, error] {
	return func(yield func(*wire.Outcome, error) bool) {
		var names record.Names
		span := a.source.Span(a.source.Topics.Outcomes, from)
		_, err := partitionlog.Find(ctx, a.source.Client, span, func(rec *kgo.Record) bool {
			outcome, err := record.ParseOutcome(rec, a.source.Log, &names)
			return err == nil && !yield(&outcome, nil)
		})
		if err != nil {
			yield(nil, err)
		}
	}
}
