package load

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// The entries that have been sent but not counted have these limits.
const (
	maxOpenEntries = 20_000
	maxOpenBytes   = 32 * bounded.MiB
)

// sentEntry is an entry with the results of its commands. They may be read after open.Wait.
type sentEntry struct {
	*plan.Entry
	results []result
	open    sync.WaitGroup
	// hasChanged is true if the row has taken effect before, with other commands.
	hasChanged bool
}

func (e *sentEntry) weight() int64 { return min(e.Size(), maxOpenBytes) }

// sending is the state of one call of sendAll.
type sending struct {
	*run
	order order
	// stop ends the import, and with it the wait for all outcomes.
	stop context.CancelCauseFunc
	// open counts the commands without an outcome.
	open   sync.WaitGroup
	memory *semaphore.Weighted
	// sent passes the entries to the goroutine that counts them.
	sent chan *sentEntry
}

// sendAll sends all commands, and counts their outcomes. It stops at the first command that gets none, because later
// commands may depend on it.
func (r *run) sendAll(ctx context.Context, between *clock, earlier *spill.File) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	s := &sending{
		run:    r,
		stop:   stop,
		memory: semaphore.NewWeighted(maxOpenBytes),
		sent:   make(chan *sentEntry, maxOpenEntries),
	}
	s.order = order{clock: between, sameTimeIndependent: r.SameTimeIndependent, awaitOutcomes: s.open.Wait}

	var counting sync.WaitGroup
	counting.Go(s.count)
	send := func(entry *plan.Entry, found effects) error { return s.sendEntry(ctx, entry, found) }
	err := r.withEarlier(earlier, send)
	if err == nil {
		err = s.order.finish(ctx, r.Plan.Latest)
	}
	if err != nil {
		stop(err)
	}

	close(s.sent)
	counting.Wait()
	return context.Cause(ctx)
}

func (s *sending) count() {
	for entry := range s.sent {
		entry.open.Wait()
		if err := s.Observer.Decided(entry.Entry, s.report.add(entry)); err != nil {
			s.stop(err)
		}

		s.memory.Release(entry.weight())
	}
}

func (s *sending) sendEntry(ctx context.Context, planned *plan.Entry, earlier effects) error {
	entry := &sentEntry{Entry: planned, results: make([]result, len(planned.Commands))}
	if err := s.memory.Acquire(ctx, entry.weight()); err != nil {
		return err
	}
	defer func() { s.sent <- entry }()

	repeated, fresh := s.divide(entry, earlier)
	for _, i := range repeated {
		if err := s.send(ctx, entry, i); err != nil {
			return err
		}
	}

	// The rest of a row is sent after a crash or a refusal, but not if the part that has taken effect has changed.
	if len(repeated) > 0 && len(fresh) > 0 {
		entry.open.Wait()
		if slices.ContainsFunc(entry.results, result.hasChanged) {
			entry.hasChanged = true
			return nil
		}
	}

	for _, i := range fresh {
		if err := s.order.awaitTurn(ctx, s.stepOf(entry, i)); err != nil {
			return err
		}
		if err := s.send(ctx, entry, i); err != nil {
			return err
		}
	}

	return nil
}

func (s *sending) stepOf(entry *sentEntry, i int) step {
	command := &entry.Commands[i]
	log := s.Plan.Targets[command.Type].Log()
	result := step{
		file: entry.File(), time: command.Time, isFirstOfRow: i == 0, mayReact: s.order.clock.reactions.reads(log),
	}
	if s.order.clock.watches(log) {
		result.timed = s.Plan.Address(command)
		if s.Logs[log].Members != nil {
			result.timed = event.Address{Boundary: log}
		}
	}

	return result
}

// send publishes a command of an entry, without waiting for its outcome.
func (s *sending) send(ctx context.Context, entry *sentEntry, i int) error {
	planned := &entry.Commands[i]
	target := s.Plan.Targets[planned.Type]
	command := wire.Command{ID: planned.ID, Type: planned.Type, Time: planned.Time, Metadata: planned.Metadata}
	command.SendTo(s.Plan.Address(planned), target.Keyed)

	done := func(outcome wire.Outcome, err error) {
		defer s.open.Done()
		defer entry.open.Done()
		if err == nil && outcome.IsReleaseMismatch() {
			err = outcome.MismatchError()
		}
		if err != nil {
			s.stop(fmt.Errorf("%s: %w", entry.Place(), err))
			return
		}

		entry.results[i] = resultOf(&outcome)
		s.order.observe(&outcome)
	}

	s.open.Add(1)
	entry.open.Add(1)
	if err := s.Sender.Enqueue(ctx, command, target.Name, codec.ContentTypeProtobuf, planned.Body, done); err != nil {
		done(wire.Outcome{}, err)
	}

	return ctx.Err()
}
