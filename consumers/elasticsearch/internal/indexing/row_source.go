package indexing

import (
	"context"
	"errors"
	"maps"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// rowSource is the source of an index of states. It builds the documents from the rows of lists.
type rowSource struct {
	sink
	partition readmodel.Partition
	// rejectedAt contains, for each stream whose document was rejected, the offset that the list had reached by then.
	rejectedAt map[event.StreamKey]int64
}

// write implements source.
func (s rowSource) write(ctx context.Context, current status, batch *readmodel.Batch) error {
	if current.hasDeadLetteredRows() {
		if err := s.rejectStale(ctx, current, batch); err != nil {
			return err
		}
	}

	check := func(later status) error { return s.checkReady(later, batch) }
	w := newRowWriter(rowReader{db: s.db, index: s.index, status: current, check: check}, batch)
	if err := w.write(ctx); err != nil {
		return err
	}

	if w.rejectedReferrers > 0 {
		s.log.Error("documents were rejected after a change of a joined stream, and are missing until their rows "+
			"change again; `cqrsflow verify "+s.index.Name()+"` lists them",
			"documents", w.rejectedReferrers, "example", w.referrerReason, usercode.Stack(w.referrerReason))
	}

	list := current.lists[s.index.List.Name()]
	for address := range w.rejected {
		s.rejectedAt[address.Key()] = list.at(s.partition.Aggregate, s.partition.Number).Next
	}

	return w.rejections()
}

// markRetries implements source. Streams that were dead-lettered because of their rows are retried once the rows are up
// to date.
func (s rowSource) markRetries(ctx context.Context, letters []readmodel.DeadLetter) error {
	s.markChanged(letters)

	var waiting []string
	for _, letter := range letters {
		if letter.IsDependent {
			waiting = append(waiting, string(letter.Stream))
		}
	}

	if len(waiting) == 0 {
		return nil
	}

	current, err := s.index.readStatus(ctx, s.db, s.version)
	if err != nil {
		return err
	}

	staleRows, err := s.deadLetteredRows(ctx, current, waiting)
	for i := range letters {
		_, stillStale := staleRows[letters[i].Stream]
		if !stillStale && letters[i].IsDependent {
			letters[i].Retry = true
		}
	}

	return err
}

// markChanged marks the streams for a retry that have had an event since their documents were rejected. The event may
// correct the document or delete it, and a document does not depend on the order of events.
func (s rowSource) markChanged(letters []readmodel.DeadLetter) {
	first := map[event.StreamKey]*readmodel.DeadLetter{}
	for i, letter := range letters {
		switch head := first[letter.Stream]; {
		case letter.Dropped:
		case head == nil:
			first[letter.Stream] = &letters[i]
		case !head.IsDependent && letter.Offset >= s.rejectedAt[letter.Stream]:
			head.Retry = true
		}
	}

	maps.DeleteFunc(s.rejectedAt, func(stream event.StreamKey, _ int64) bool { return first[stream] == nil })
}

// rejectStale rejects the events that a list has dead-lettered, because the rows do not include these events.
func (s rowSource) rejectStale(ctx context.Context, current status, batch *readmodel.Batch) error {
	ids := make([]string, len(batch.Events))
	for i := range batch.Events {
		ids[i] = string(batch.Events[i].Key())
	}

	staleFrom, err := s.deadLetteredRows(ctx, current, ids)
	if err != nil {
		return err
	}

	var rejections []error
	for i := range batch.Events {
		from, isStale := staleFrom[batch.Events[i].Key()]
		if isStale && batch.Events[i].Offset >= from {
			rejections = append(rejections, readmodel.Reject(&batch.Events[i], runner.ErrDependent))
		}
	}

	return errors.Join(rejections...)
}

// deadLetteredRows returns the streams that a list has dead-lettered, each with the offset of its first dead letter.
func (s rowSource) deadLetteredRows(
	ctx context.Context, current status, streams []string,
) (map[event.StreamKey]int64, error) {
	var lists []string
	var versions []int
	for name, list := range current.lists {
		lists = append(lists, name)
		versions = append(versions, list.number)
	}

	offsets := map[event.StreamKey]int64{}
	rows, _ := s.db.Query(ctx, `SELECT stream, min("offset") FROM {meta}.dead_letters
		WHERE (consumer, version) IN (SELECT * FROM unnest($1::text[], $2::integer[]))
			AND aggregate = $3 AND source = 'events' AND partition = $4 AND stream = ANY($5)
		GROUP BY stream`,
		lists, versions, s.partition.Aggregate, s.partition.Number, streams)
	var stream event.StreamKey
	var from int64
	_, err := pgx.ForEachRow(rows, []any{&stream, &from}, func() error {
		offsets[stream] = from
		return nil
	})
	if err != nil {
		return nil, s.index.storeError(ctx, "look for the dead letters", err)
	}

	return offsets, nil
}
