package replay

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// join reads the three topics of a partition in parallel and joins them by the offsets of the commands. That takes a
// single pass, because the processor writes outcomes and events in the order of the commands. A join is not safe for
// concurrent use.
type join struct {
	aggregate                  string
	commands, outcomes, events *tail
	names                      record.Names

	// outcome and event have been read, but belong to a later command. lastOutcome and lastEvent are the last command
	// offsets, to check that they never decrease.
	outcome                *event.Outcome
	event                  *event.Envelope
	lastOutcome, lastEvent int64
	foreign                int64
	// lost is the offset in the events topic at which the last loss of commands happened. The commands of
	// earlier events are lost, and their offsets now belong to other commands.
	lost int64
}

// lostCommand replaces the offset of a command that was lost.
const lostCommand = -1

// recorded is a command with everything that is left of its decision.
type recorded struct {
	command *kgo.Record
	// outcome is nil if it has expired or was never written.
	outcome *event.Outcome
	// events are the events of the command.
	events []event.Envelope
	// open reports that the outcome was read, but its events are past the end of their topic, because the transaction
	// was just being committed.
	open bool
}

// next reads the next command, and returns false at the end. It passes the events of commands that no longer exist to
// past. into.events is valid until the next call.
func (j *join) next(ctx context.Context, into *recorded, past func(*event.Envelope) error) (ok bool, err error) {
	*into = recorded{events: into.events[:0]}
	r, err := j.commands.record(ctx)
	if err != nil {
		return false, err
	}
	if r == nil {
		return false, j.rest(ctx, past)
	}

	into.command = r
	for {
		e, err := j.peekEvent(ctx)
		if err != nil {
			return false, err
		}
		if e == nil || e.CommandOffset > r.Offset {
			break
		}

		if e.CommandOffset == r.Offset {
			into.events = append(into.events, *e)
		} else if err := past(e); err != nil {
			return false, err
		}

		j.event = nil
	}

	for {
		o, err := j.peekOutcome(ctx)
		if err != nil {
			return false, err
		}
		if o == nil || o.CommandOffset > r.Offset {
			break
		}
		if o.CommandOffset == r.Offset {
			into.outcome = o
		}

		j.outcome = nil
	}

	into.open = into.outcome != nil && len(into.outcome.Events) > len(into.events) && !into.outcome.Replayed &&
		j.event == nil
	return true, nil
}

// rest passes the events after the last command to past.
func (j *join) rest(ctx context.Context, past func(*event.Envelope) error) error {
	for {
		e, err := j.peekEvent(ctx)
		if err != nil || e == nil {
			return err
		}

		if err := past(e); err != nil {
			return err
		}

		j.event = nil
	}
}

func (j *join) peekEvent(ctx context.Context) (*event.Envelope, error) {
	for j.event == nil {
		r, err := j.events.record(ctx)
		if r == nil || err != nil {
			return nil, err
		}

		var env event.Envelope
		if err := record.ParseEvent(r, j.aggregate, &j.names, &env); err != nil {
			if errors.Is(err, event.ErrForeign) {
				j.foreign++
				continue
			}

			return nil, err
		}

		if r.Offset < j.lost {
			env.CommandOffset = lostCommand
		} else if err := ordered(r, &j.lastEvent, env.CommandOffset); err != nil {
			return nil, err
		}

		j.event = &env
	}

	return j.event, nil
}

func (j *join) peekOutcome(ctx context.Context) (*event.Outcome, error) {
	for j.outcome == nil {
		r, err := j.outcomes.record(ctx)
		if r == nil || err != nil {
			return nil, err
		}

		o, err := record.ParseOutcome(r, j.aggregate, &j.names)
		if errors.Is(err, event.ErrForeign) {
			j.foreign++
			continue
		}

		if err != nil {
			return nil, err
		}

		if err := ordered(r, &j.lastOutcome, o.CommandOffset); err != nil {
			return nil, err
		}

		j.outcome = &o
	}

	return j.outcome, nil
}

// ordered fails if the offsets of commands start again. That happens if the commands topic was lost and recreated,
// and the log has not been recovered.
func ordered(r *kgo.Record, last *int64, offset int64) error {
	if offset < *last {
		return fmt.Errorf("%w: %s/%d@%d refers to command %d, after a record that refers to command %d: the "+
			"commands topic was lost and recreated. "+
			"Until the log is recovered (`cqrsflow recover`), commands from before and after it cannot be "+
			"distinguished",
			event.ErrCorrupt, r.Topic, r.Partition, r.Offset, offset, *last)
	}

	*last = offset
	return nil
}
