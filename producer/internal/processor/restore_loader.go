package processor

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// loader turns the events and outcomes that a restore reads into the contents of the store, and its checkpoint.
type loader struct {
	*store.Loader
	part *partition
	// eventTypes contains the event types of the current command.
	eventTypes []string
	// steps contains the events of the current command if it is a transaction. In that case, eventTypes is empty.
	steps []event.Ref
}

// Values for the "fresh" parameter of newLoader.
const (
	replaceStore = true
	extendStore  = false
)

// newLoader returns a loader that must be closed. Set fresh to rebuild the store from scratch.
func newLoader(p *partition, cp store.Checkpoint, fresh bool) (*loader, error) {
	l, err := p.store.NewLoader(cp, fresh)
	return &loader{Loader: l, part: p}, err
}

// event adds an event. For the last event of a command, outcome is the command's outcome, or nil if it is missing.
func (l *loader) event(env *event.Envelope, outcome *wire.Outcome) error {
	if err := l.Add(env); err != nil {
		return err
	}

	l.Checkpoint.Events++
	l.Checkpoint.Recorded = env.RecordedTime.UnixNano()
	// A command with events was accepted, even if its outcome is missing, so the checkpoint moves past the command. The
	// exception is a command that the commands topic has lost, because its offset is no longer valid.
	commandLost := env.Offset < l.part.commandsLoss().Events
	if !commandLost {
		l.Checkpoint.LastAppend = max(l.Checkpoint.LastAppend, env.CommandOffset)
		l.Checkpoint.NextCommand = max(l.Checkpoint.NextCommand, env.CommandOffset+1)
	}

	if env.Transaction.Type == "" {
		l.eventTypes = append(l.eventTypes, env.Type)
	} else {
		l.steps = append(l.steps, env.Ref())
	}

	if !env.LastOfCommand {
		return nil
	}

	accepted := store.Accepted{
		Offset:   env.CommandOffset,
		Recorded: env.RecordedTime.UnixNano(),
		Version:  env.Version,
		Types:    l.eventTypes,
		Steps:    l.steps,
	}
	if outcome != nil && outcome.CommandID == env.CausationID {
		completeEntry(&accepted, outcome)
	}

	l.eventTypes = l.eventTypes[:0]
	l.steps = l.steps[:0]
	l.Checkpoint.NextEvent = max(l.Checkpoint.NextEvent, env.Offset+1)
	if commandLost && l.part.isOffsetDerivedID(env.CausationID, env.CommandOffset) {
		return nil
	}

	key := commandKeyOf(env.Target().Key(), env.Principal, env.CausationID)
	if wire.IsPermanentID(env.CausationID) {
		if err := l.RememberPermanently(key, &accepted); err != nil {
			return err
		}
	}

	return l.Remember(key, &accepted)
}

// outcome adds the outcome of a command that has no events in the log. An outcome that lists events is ignored,
// because its events are older than the part of the log that is read.
func (l *loader) outcome(o *wire.Outcome) error {
	l.Checkpoint.NextOutcome = max(l.Checkpoint.NextOutcome, o.Offset+1)
	commandLost := o.Offset < l.part.commandsLoss().Outcomes
	if !commandLost {
		l.Checkpoint.NextCommand = max(l.Checkpoint.NextCommand, o.CommandOffset+1)
	}

	if len(o.Signature) == len(store.CommandKey{}) {
		if err := l.Remember(store.CommandKey(o.Signature), new(signatureEntryOf(o))); err != nil {
			return err
		}
	}

	if commandLost && l.part.isOffsetDerivedID(o.CommandID, o.CommandOffset) {
		return nil
	}

	if o.Kind != event.Accepted || o.Replayed || len(o.Events) > 0 {
		return nil
	}

	accepted := store.Accepted{Offset: o.CommandOffset, Version: o.Version}
	completeEntry(&accepted, o)
	key := commandKeyOf(o.Address().Key(), o.Principal, o.CommandID)
	return l.Remember(key, &accepted)
}

// load writes everything into the store. If it fails, the store must be rebuilt.
func (l *loader) load(ctx context.Context) error {
	if err := l.Load(ctx); err != nil {
		return fmt.Errorf("restore %s from %s/%d: %w", l.part, l.part.topics.Events, l.part.number, err)
	}

	l.part.cp = l.Checkpoint
	return nil
}
