package processor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

const (
	// outcomeBatchSize is the number of outcomes that are passed between goroutines together, because passing one
	// outcome through a channel takes longer than reading it.
	outcomeBatchSize       = 256
	bufferedOutcomeBatches = 4
)

// errEndOfRead ends a read of the log early.
var errEndOfRead = errors.New("no further record is needed")

// commandOrder returns a number by which commands are sorted in the order of their decisions. After a loss of commands,
// new commands reuse the offsets of the lost commands. So lost commands get negative numbers.
func commandOrder(offset int64, isLost bool) int64 {
	if isLost {
		return offset - math.MaxInt64/2
	}

	return offset
}

func (p *partition) orderOfEvent(e *event.Envelope) int64 {
	return commandOrder(e.CommandOffset, e.Offset < p.commandsLoss().Events)
}

func (p *partition) orderOfOutcome(o *wire.Outcome) int64 {
	return commandOrder(o.CommandOffset, o.Offset < p.commandsLoss().Outcomes)
}

// tailReader reads the events and outcomes of a partition into a loader. One goroutine reads the outcomes, and another
// merges them with the events.
type tailReader struct {
	*restorer
	loader *loader
	part   *partition
	bounds bounds
	// outcomes is closed when all outcomes have been read. received contains those that the merging goroutine has
	// received, but not loaded yet.
	outcomes chan []wire.Outcome
	received []wire.Outcome
	// lastEvent and lastOutcome are the last records that have been read. Each belongs to its reading goroutine.
	lastEvent, lastOutcome store.RecordID
	// lacksEvents is true if the last outcome with events was loaded without them. lacksOutcome is true if the last
	// event was loaded without the outcome that the deduplication window needs.
	lacksEvents, lacksOutcome bool
}

// readTail reads the events from the given offset and the outcomes from the checkpoint's offset, up to the end of the
// bounds, and loads them into the store. It merges events and outcomes in the order of their commands, so that the
// deduplication window is filled in the order in which the commands were decided.
func (rs *restorer) readTail(ctx context.Context, storeLoader *loader, log bounds, firstEvent int64) error {
	reader := tailReader{
		restorer: rs,
		loader:   storeLoader,
		part:     storeLoader.part,
		bounds:   log,
		outcomes: make(chan []wire.Outcome, bufferedOutcomeBatches),
	}
	cp := &storeLoader.Checkpoint
	firstOutcome := cp.NextOutcome

	readCtx, cancel := context.WithCancel(ctx)
	var reading sync.WaitGroup
	var nextOutcome int64
	var outcomesErr error
	reading.Go(func() { nextOutcome, outcomesErr = reader.readOutcomes(readCtx, firstOutcome) })
	nextEvent, err := reader.loadEvents(readCtx, firstEvent)
	if err == nil {
		_, err = reader.loadOutcomesBefore(math.MaxInt64)
	}

	cancel()
	reading.Wait()
	if err == nil {
		err = outcomesErr
	}
	if err == nil && rs.following && (reader.lacksEvents || reader.lacksOutcome) {
		err = errAwaitsRepair
	}
	if err != nil {
		return fmt.Errorf("restore %s: %w", reader.part, err)
	}

	cp.NextEvent = max(cp.NextEvent, nextEvent)
	cp.NextOutcome = max(cp.NextOutcome, nextOutcome)
	cp.LastEvent = cmp.Or(reader.lastEvent, cp.LastEvent)
	cp.LastOutcome = cmp.Or(reader.lastOutcome, cp.LastOutcome)
	return storeLoader.load(ctx)
}

// read calls visit with the records of a topic from an offset on, until the bounds end or visit returns errEndOfRead.
// It returns the offset at which the next read continues.
func (t *tailReader) read(ctx context.Context, topic string, from int64, visit func(*kgo.Record) error) (int64, error) {
	span := partitionlog.Span{
		Topic:     topic,
		Partition: t.part.number,
		From:      max(from, t.bounds.start[topic]),
		To:        t.bounds.end[topic],
	}
	var last int64
	err := partitionlog.Read(ctx, t.admin, span, t.unblocker(t.part, topic), func(r *kgo.Record) error {
		last = r.Offset
		return visit(r)
	})
	if errors.Is(err, errEndOfRead) {
		return last, nil
	}

	return span.To, err
}

// readOutcomes sends the outcomes to t.outcomes, and returns the offset after them.
func (t *tailReader) readOutcomes(ctx context.Context, from int64) (next int64, err error) {
	defer close(t.outcomes)
	var names record.Names
	var batch []wire.Outcome
	send := func() error {
		select {
		case t.outcomes <- batch:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	next, err = t.read(ctx, t.part.topics.Outcomes, from, func(r *kgo.Record) error {
		outcome, err := record.ParseOutcome(r, t.part.typ.Name, &names)
		if err != nil {
			t.log.Warn("skipping a record", "error", err)
			return nil
		}
		if t.bounds.excludes(t.part.orderOfOutcome(&outcome)) {
			return errEndOfRead
		}

		t.lastOutcome = recordID(r)
		batch = append(batch, outcome)
		if len(batch) < outcomeBatchSize {
			return nil
		}

		err = send()
		batch = make([]wire.Outcome, 0, outcomeBatchSize)
		return err
	})
	if err != nil {
		return 0, err
	}

	return next, send()
}

// loadEvents loads the events and the outcomes between them, and returns the offset after the events.
func (t *tailReader) loadEvents(ctx context.Context, from int64) (next int64, err error) {
	events := personal.Decrypter{Cipher: t.cipher, Next: t.loadEvent}
	var names record.Names
	var env event.Envelope
	next, err = t.read(ctx, t.part.topics.Events, from, func(r *kgo.Record) error {
		if err := record.ParseEvent(r, t.part.typ.Name, &names, &env); err != nil {
			t.log.Warn("skipping a record", "error", err)
			return nil
		}
		if t.bounds.excludes(t.part.orderOfEvent(&env)) {
			return errEndOfRead
		}

		if t.progress != nil {
			t.progress.Store(r.Offset)
		}

		t.lastEvent = recordID(r)
		return events.Add(ctx, &env)
	})
	if err != nil {
		return 0, err
	}

	return next, events.Flush(ctx)
}

// loadEvent loads a decrypted event. The last event of a command is loaded together with the command's outcome.
func (t *tailReader) loadEvent(env *event.Envelope) error {
	if !env.LastOfCommand {
		t.lacksOutcome = true
		return t.loader.event(env, nil)
	}

	outcome, err := t.loadOutcomesBefore(t.part.orderOfEvent(env))
	if err != nil {
		return err
	}

	t.lacksOutcome = outcome == nil && t.expectsOutcome(env)
	return t.loader.event(env, outcome)
}

// expectsOutcome reports whether the log must have the outcome of an event. Older outcomes expire, and a rebuild does
// not read those before the deduplication window.
func (t *tailReader) expectsOutcome(env *event.Envelope) bool {
	isRecent := time.Since(env.RecordedTime) < t.part.limits.window/2
	return isRecent && env.Offset >= t.part.recovery.Beginning().Events
}

// loadOutcomesBefore loads the outcomes of all commands before the command with the given order. It returns the outcome
// of that command, if there is one.
func (t *tailReader) loadOutcomesBefore(order int64) (*wire.Outcome, error) {
	for {
		if len(t.received) == 0 {
			more, ok := <-t.outcomes
			if !ok {
				return nil, nil
			}

			t.received = more
			continue
		}

		outcome := &t.received[0]
		outcomeOrder := t.part.orderOfOutcome(outcome)
		if outcomeOrder == order {
			return outcome, nil
		}
		if outcomeOrder > order {
			return nil, nil
		}

		if outcome.HasAppended() && outcome.Offset >= t.part.recovery.Beginning().Outcomes {
			t.lacksEvents = outcomeOrder > t.loader.Checkpoint.LastAppend
		}

		if err := t.loader.outcome(outcome); err != nil {
			return nil, err
		}

		t.received = t.received[1:]
	}
}
