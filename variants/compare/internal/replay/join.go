package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// join reads the three topics of a partition in parallel and joins them by the offsets of the commands. A single
// pass is enough, because the processor writes outcomes and events in the order of the commands. A join is not safe for
// concurrent use.
type join struct {
	aggregate                  string
	commands, outcomes, events spanReader
	names                      record.Names
	cipher                     personal.Cipher

	// outcome and event have been read, but belong to a later command. decrypted contains the events after that event.
	outcome   *wire.Outcome
	event     *recordedEvent
	decrypted []*recordedEvent
	// lastOutcome and lastEvent are the command offsets in the last outcome and the last event. They must never
	// decrease.
	lastOutcome, lastEvent int64
	// firstCommand is the offset at which the commands topic begins.
	firstCommand int64
	// lostBefore is an offset in the events topic. The commands of all earlier events were lost with the commands
	// topic. The command offsets in these events are invalid, because new commands have reused them.
	lostBefore int64
}

// openJoin opens the topics of a partition. The caller must close the join.
func openJoin(ctx context.Context, cipher personal.Cipher, topics *logs, partition int32, onRead func(int64)) *join {
	j := &join{aggregate: topics.typ.Name, cipher: cipher, firstCommand: topics.commands[partition].From}
	if recovery := topics.recoveries.Of(topics.typ.Name, partition); recovery != nil && recovery.Commands != nil {
		j.lostBefore = recovery.Commands.Events
	}

	j.commands = newSpanReader(ctx, topics.client, topics.commands[partition], onRead)
	j.outcomes = newSpanReader(ctx, topics.client, topics.outcomes[partition], onRead)
	j.events = newSpanReader(ctx, topics.client, topics.events[partition], onRead)
	return j
}

func (j *join) close() {
	j.commands.close()
	j.outcomes.close()
	j.events.close()
}

// lostCommand replaces the offset of a command that was lost.
const lostCommand = -1

// eventsPerDecryption is the number of events whose keys are read with one query.
const eventsPerDecryption = 500

// recordedEvent is an event whose personal fields have been decrypted.
type recordedEvent struct {
	event.Envelope
	// erased reports that the event lacks personal fields that it had when it was recorded.
	erased bool
}

// recordedCommand is a command with the records of its decision that still exist.
type recordedCommand struct {
	command *kgo.Record
	// outcome is nil if it has expired or was never written.
	outcome *wire.Outcome
	// events are the events of the command.
	events []recordedEvent
	// incomplete reports that the outcome was read, but its events are past the end of their topic, because the
	// Kafka transaction was being committed at that moment.
	incomplete bool
}

// commandTimes are the time at which a command was decided, and its effective time. Each is zero if it is not known.
type commandTimes struct{ decided, effective time.Time }

// times returns the times of the command, as its handler has seen them.
func (rec *recordedCommand) times(log *aggregates.Type, names *record.Names) (at commandTimes) {
	if len(rec.events) > 0 {
		return rec.events[0].times()
	}
	if rec.outcome != nil {
		at.decided = rec.outcome.RecordedTime
	}

	// A malformed command can still have a time.
	command, _, _ := record.ParseCommand(rec.command, log.Name, log.Members != nil, names)
	at.effective = cmp.Or(command.Time.Truncate(time.Microsecond), at.decided)
	return at
}

// times returns the times of the event's command.
func (e *recordedEvent) times() commandTimes {
	return commandTimes{decided: e.RecordedTime, effective: e.Time}
}

// next reads the next command, and returns false at the end. It passes events whose commands no longer exist to
// onOrphan. into.events is valid until the next call.
func (j *join) next(
	ctx context.Context,
	into *recordedCommand,
	onOrphan func(*recordedEvent) error,
) (ok bool, err error) {
	*into = recordedCommand{events: into.events[:0]}
	command, err := j.commands.nextRecord()
	if err != nil {
		return false, err
	}
	if command == nil {
		return false, j.drainEvents(ctx, onOrphan)
	}

	into.command = command
	for {
		envelope, err := j.peekEvent(ctx)
		if err != nil {
			return false, err
		}
		if envelope == nil || envelope.CommandOffset > command.Offset {
			break
		}

		if envelope.CommandOffset == command.Offset {
			into.events = append(into.events, *envelope)
		} else if err := onOrphan(envelope); err != nil {
			return false, err
		}

		j.event = nil
	}

	for {
		outcome, err := j.peekOutcome()
		if err != nil {
			return false, err
		}
		if outcome == nil || outcome.CommandOffset > command.Offset {
			break
		}
		if outcome.CommandOffset == command.Offset {
			into.outcome = outcome
		}

		j.outcome = nil
	}

	eventsMissing := into.outcome != nil && !into.outcome.Replayed && len(into.outcome.Events) > len(into.events)
	into.incomplete = eventsMissing && j.event == nil
	return true, nil
}

// drainEvents passes the events after the last command to onOrphan.
func (j *join) drainEvents(ctx context.Context, onOrphan func(*recordedEvent) error) error {
	for {
		e, err := j.peekEvent(ctx)
		if err != nil || e == nil {
			return err
		}

		if err := onOrphan(e); err != nil {
			return err
		}

		j.event = nil
	}
}

// peekEvent returns the next event without consuming it, or nil at the end.
func (j *join) peekEvent(ctx context.Context) (*recordedEvent, error) {
	if j.event != nil {
		return j.event, nil
	}

	if len(j.decrypted) == 0 {
		next, err := j.readEvent()
		if err != nil || next == nil || !personal.IsEncrypted(next.Data) {
			j.event = next
			return next, err
		}

		if j.decrypted, err = j.decryptFrom(ctx, next); err != nil {
			return nil, err
		}
	}

	j.event = j.decrypted[0]
	j.decrypted = j.decrypted[1:]
	return j.event, nil
}

// decryptFrom reads the events after an encrypted event, and decrypts all of them together.
func (j *join) decryptFrom(ctx context.Context, first *recordedEvent) ([]*recordedEvent, error) {
	if j.cipher == nil {
		return nil, fmt.Errorf("event %s of %s: %w", first.ID(), first.Aggregate, personal.ErrNoCipher)
	}

	events := []*recordedEvent{first}
	encrypted := []*event.Envelope{&first.Envelope}
	for len(events) < eventsPerDecryption {
		next, err := j.readEvent()
		if err != nil {
			return nil, err
		}
		if next == nil {
			break
		}

		events = append(events, next)
		if personal.IsEncrypted(next.Data) {
			encrypted = append(encrypted, &next.Envelope)
		}
	}

	erased, err := personal.DecryptFor(ctx, j.cipher, personal.ForState, encrypted...)
	for _, e := range events {
		e.erased = erased[&e.Envelope]
	}

	return events, err
}

// readEvent reads the next event from its topic, or returns nil at the end.
func (j *join) readEvent() (*recordedEvent, error) {
	for {
		eventRecord, err := j.events.nextRecord()
		if eventRecord == nil || err != nil {
			return nil, err
		}

		var env recordedEvent
		if err := record.ParseEvent(eventRecord, j.aggregate, &j.names, &env.Envelope); err != nil {
			if errors.Is(err, wire.ErrForeign) {
				continue
			}

			return nil, err
		}

		if eventRecord.Offset < j.lostBefore {
			env.CommandOffset = lostCommand
		} else if err := checkOrder(eventRecord, &j.lastEvent, env.CommandOffset); err != nil {
			return nil, err
		}

		return &env, nil
	}
}

// peekOutcome returns the next outcome without consuming it, or nil at the end.
func (j *join) peekOutcome() (*wire.Outcome, error) {
	for j.outcome == nil {
		outcomeRecord, err := j.outcomes.nextRecord()
		if outcomeRecord == nil || err != nil {
			return nil, err
		}

		outcome, err := record.ParseOutcome(outcomeRecord, j.aggregate, &j.names)
		if errors.Is(err, wire.ErrForeign) {
			continue
		}

		if err != nil {
			return nil, err
		}

		if err := checkOrder(outcomeRecord, &j.lastOutcome, outcome.CommandOffset); err != nil {
			return nil, err
		}

		j.outcome = &outcome
	}

	return j.outcome, nil
}

// checkOrder stores a command offset in *last, or fails if it is smaller than *last. Offsets decrease if the commands
// topic was lost and recreated, and the log has not been recovered.
func checkOrder(r *kgo.Record, last *int64, offset int64) error {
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
