package indexing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// sink sends documents to an index, and then stores the progress in PostgreSQL, through the embedded Sink.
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

	return session{Session: stored, sink: s, source: s.sourceOf(p)}, nil
}

var _ runner.RemoteSink = sink{}

// StallCauses implements runner.RemoteSink.
func (s sink) StallCauses() string {
	const slow = "Elasticsearch responds slowly, or PostgreSQL does"
	if s.index.Custom == nil {
		return slow
	}

	return slow + ", or the index's function hangs"
}

// source is where the documents of a partition come from: rows or events.
type source interface {
	// write sends the documents of a batch, and then the copy of its checkpoint. If documents are rejected, the error
	// contains a *readmodel.RejectionError for their events. current is the status before the batch.
	write(ctx context.Context, current status, batch *readmodel.Batch) error
	// markRetries sets Retry in the dead letters whose cause may have ended without an operator.
	markRetries(ctx context.Context, letters []readmodel.DeadLetter) error
}

func (s sink) sourceOf(p readmodel.Partition) source {
	if s.index.events() != nil {
		return eventSource{sink: s}
	}

	return rowSource{sink: s, partition: p, rejectedAt: map[event.StreamKey]int64{}}
}

// session is the sink's runner.Session for one partition.
type session struct {
	runner.Session
	sink
	source source
}

// DeadLetters implements runner.Session.
func (s session) DeadLetters(ctx context.Context) ([]readmodel.DeadLetter, error) {
	letters, err := s.Session.DeadLetters(ctx)
	if err != nil {
		return nil, err
	}

	return letters, s.source.markRetries(ctx, letters)
}

// Apply implements runner.Session.
func (s session) Apply(ctx context.Context, batch *readmodel.Batch) error {
	if len(batch.Events) > 0 || batch.To.Next != batch.From.Next {
		if err := s.send(ctx, batch); err != nil {
			s.recordFailure(ctx, batch, err)
			return err
		}
	}

	return s.Session.Apply(ctx, batch)
}

// send writes a batch to the index.
func (s session) send(ctx context.Context, batch *readmodel.Batch) error {
	current, err := s.readReadyStatus(ctx, batch)
	if err != nil {
		return err
	}

	// The next copy of the checkpoint would hide a loss.
	stored := current.own.at(batch.Partition.Aggregate, batch.Partition.Number)
	missing, err := s.index.missingCopies(ctx, s.name, stored)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("%w: the search index %s has lost documents", event.ErrUnavailable, s.name)
	}

	if err := s.source.write(ctx, current, batch); err != nil {
		return err
	}

	_, err = s.readReadyStatus(ctx, batch)
	return err
}

// readReadyStatus reads the status, and checks it with checkReady.
func (s sink) readReadyStatus(ctx context.Context, batch *readmodel.Batch) (status, error) {
	current, err := s.index.readStatus(ctx, s.db, s.version)
	if err != nil {
		return status{}, err
	}

	return current, s.checkReady(current, batch)
}

// checkReady returns runner.ErrHeld if a batch must wait.
func (s sink) checkReady(current status, batch *readmodel.Batch) error {
	// PostgreSQL records another index after either of them was lost. A checkpoint must not be stored then, because it
	// would count documents that only the former index contains. The driver replaces the sink soon.
	if current.name != s.name {
		return runner.ErrHeld
	}

	return s.index.checkListsReady(current, batch)
}

// recordFailure tells the searches of all processes that the index is falling behind. A full queue of the server is not
// a failure, because the next attempt usually succeeds.
func (s session) recordFailure(ctx context.Context, batch *readmodel.Batch, err error) {
	item, isItem := errors.AsType[*elastic.ItemError](err)
	isQueueFull := isItem && strings.HasSuffix(item.Type, "rejected_execution_exception")
	hasNewCommands := batch.To.CommandOffset != batch.From.CommandOffset
	if isQueueFull || !hasNewCommands || !errors.Is(err, event.ErrUnavailable) {
		return
	}

	const assignment = `refused = jsonb_build_object(
		'at', now(), 'log', $3::text, 'partition', $4::integer, 'offset', $5::bigint)`
	// If this fails, the next attempt of the batch repeats it.
	_ = s.index.update(ctx, s.db, s.version, s.name, assignment,
		batch.Partition.Aggregate, batch.Partition.Number, batch.From.Next)
}
