package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/usercode"
	"github.com/cqrsflow/cqrsflow/internal/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// sink sends rows to an index, and then stores the progress in PostgreSQL, through the embedded Sink.
type sink struct {
	runner.Sink
	db      pg.DB
	index   Index
	version int
	// name is the name of the index.
	name string
	log  *slog.Logger
}

// Open implements runner.Sink.
func (s sink) Open(ctx context.Context, p readmodel.Partition) (runner.Session, error) {
	stored, err := s.Sink.Open(ctx, p)
	if err != nil {
		return nil, err
	}

	return session{Session: stored, sink: s, partition: p, rejectedAt: map[event.StreamKey]int64{}}, nil
}

// session is the sink's runner.Session for one partition.
type session struct {
	runner.Session
	sink
	partition readmodel.Partition
	// rejectedAt contains, for each stream whose document was rejected, the offset that the list had reached by then.
	rejectedAt map[event.StreamKey]int64
}

// DeadLetters implements runner.Session. Streams that were dead-lettered because of their rows are retried once the
// rows are up to date.
func (s session) DeadLetters(ctx context.Context) ([]readmodel.DeadLetter, error) {
	letters, err := s.Session.DeadLetters(ctx)
	if err != nil {
		return nil, err
	}

	s.markChanged(letters)

	var waiting []string
	for _, letter := range letters {
		if letter.IsDependent {
			waiting = append(waiting, string(letter.Stream))
		}
	}

	if len(waiting) == 0 {
		return letters, nil
	}

	staleRows, err := s.deadLetteredRows(ctx, waiting)
	for i := range letters {
		_, stillStale := staleRows[letters[i].Stream]
		if !stillStale && letters[i].IsDependent {
			letters[i].Retry = true
		}
	}

	return letters, err
}

// markChanged marks the streams for a retry that have had an event since their documents were rejected. The event may
// correct the document or delete it, and a document does not depend on the order of events.
func (s session) markChanged(letters []readmodel.DeadLetter) {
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
func (s session) rejectStale(ctx context.Context, batch *readmodel.Batch) error {
	ids := make([]string, len(batch.Events))
	for i := range batch.Events {
		ids[i] = string(batch.Events[i].Key())
	}

	staleFrom, err := s.deadLetteredRows(ctx, ids)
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
func (s session) deadLetteredRows(ctx context.Context, streams []string) (map[event.StreamKey]int64, error) {
	offsets := map[event.StreamKey]int64{}
	rows, _ := s.db.Query(ctx, `SELECT k.stream, min(k."offset") FROM {meta}.dead_letters k
		JOIN {meta}.consumers p ON p.consumer = k.consumer AND p.active_version = k.version
		WHERE k.consumer = ANY($1) AND k.aggregate = $2 AND k.source = 'events' AND k.partition = $3
			AND k.stream = ANY($4) GROUP BY k.stream`,
		s.index.Sources(), s.partition.Aggregate, s.partition.Number, streams)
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

// Apply implements runner.Session.
func (s session) Apply(ctx context.Context, batch *readmodel.Batch) error {
	if len(batch.Events) > 0 || batch.To.Next != batch.From.Next {
		if err := s.mirror(ctx, batch); err != nil {
			s.recordFailure(ctx, err)
			return err
		}
	}

	return s.Session.Apply(ctx, batch)
}

// mirror writes a batch to the index.
func (s session) mirror(ctx context.Context, batch *readmodel.Batch) error {
	current, err := s.readReadyStatus(ctx, batch)
	if err != nil {
		return err
	}

	if current.hasDeadLetteredRows() {
		if err := s.rejectStale(ctx, batch); err != nil {
			return err
		}
	}

	// The next copy of the checkpoint would hide a loss.
	missing, err := s.index.missingCopies(ctx, s.name, current.own.at(s.partition.Aggregate, s.partition.Number))
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("%w: the search index %s has lost documents", event.ErrUnavailable, s.name)
	}

	check := func(later status) error { return s.checkReady(later, batch) }
	w := newWriter(rowReader{db: s.db, index: s.index, status: current, check: check}, batch)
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

	if err := w.rejections(); err != nil {
		return err
	}

	_, err = s.readReadyStatus(ctx, batch)
	return err
}

// readReadyStatus reads the status, and checks it with checkReady.
func (s session) readReadyStatus(ctx context.Context, batch *readmodel.Batch) (status, error) {
	current, err := s.index.readStatus(ctx, s.db, s.version)
	if err != nil {
		return status{}, err
	}

	return current, s.checkReady(current, batch)
}

// checkReady returns runner.ErrHeld if a batch must wait.
func (s session) checkReady(current status, batch *readmodel.Batch) error {
	// PostgreSQL records another index after either of them was lost. A checkpoint must not be stored then, because it
	// would count documents that only the former index contains. The driver replaces the sink soon.
	if current.name != s.name {
		return runner.ErrHeld
	}

	return s.index.checkListsReady(current, batch)
}

// recordFailure tells the searches of all processes that the index is falling behind. A full queue of the server is not
// a failure, because the next attempt usually succeeds.
func (s session) recordFailure(ctx context.Context, err error) {
	item, isItem := errors.AsType[*elastic.ItemError](err)
	isQueueFull := isItem && strings.HasSuffix(item.Type, "rejected_execution_exception")
	if isQueueFull || !errors.Is(err, event.ErrUnavailable) {
		return
	}

	// If this fails, the next attempt of the batch repeats it.
	_ = s.index.update(ctx, s.db, s.version, s.name, "failed_at = now()")
}
