package processor

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"
)

// loader turns the events and outcomes that a restore reads into the contents of the store, and its checkpoint.
type loader struct {
	*store.Loader
	p *partition
	// command has the event types of the current command.
	command []string
	// steps has the events of the current transaction instead.
	steps []event.Ref
}

// newLoader returns a loader that must be closed. fresh is for a store that is rebuilt.
func newLoader(p *partition, cp store.Checkpoint, fresh bool) (*loader, error) {
	l, err := p.store.NewLoader(cp, fresh)
	return &loader{Loader: l, p: p}, err
}

// event adds an event. If it is the last one of its command, o is the command's outcome, if there is one.
func (l *loader) event(e *event.Envelope, o *event.Outcome) error {
	if err := l.Add(e); err != nil {
		return err
	}

	l.Checkpoint.Events++
	l.Checkpoint.Recorded = e.RecordedTime.UnixNano()
	// A command with events was accepted, even if its outcome is missing.
	ofLost := e.Offset < l.p.commandsLoss().Events
	if !ofLost {
		l.Checkpoint.LastAppend = max(l.Checkpoint.LastAppend, e.CommandOffset)
		l.Checkpoint.NextCommand = max(l.Checkpoint.NextCommand, e.CommandOffset+1)
	}

	if e.Transaction.Type == "" {
		l.command = append(l.command, e.Type)
	} else {
		l.steps = append(l.steps, e.Ref())
	}

	if !e.LastOfCommand {
		return nil
	}

	k := store.Accepted{
		Offset:   e.CommandOffset,
		Recorded: e.RecordedTime.UnixNano(),
		Version:  e.Version,
		Types:    l.command,
		Steps:    l.steps,
	}
	if o != nil && o.CommandID == e.CausationID {
		k.SetDigest(o.Digest)
	}

	l.command, l.steps = l.command[:0], l.steps[:0]
	l.Checkpoint.NextEvent = max(l.Checkpoint.NextEvent, e.Offset+1)
	if ofLost && l.p.isOffsetDerivedID(e.CausationID, e.CommandOffset) {
		return nil
	}

	return l.Remember(commandKeyOf(e.Subject().Key(), e.Principal, e.CausationID), &k)
}

// outcome adds the outcome of a command without events in the log. If it claims to have some, it is ignored. Either the
// events are older than what is read, or the transaction was torn because a broker stopped while committing partition
// by partition, as kfake does.
func (l *loader) outcome(o *event.Outcome) error {
	l.Checkpoint.NextOutcome = max(l.Checkpoint.NextOutcome, o.Offset+1)
	ofLost := o.Offset < l.p.commandsLoss().Outcomes
	if !ofLost {
		l.Checkpoint.NextCommand = max(l.Checkpoint.NextCommand, o.CommandOffset+1)
	}

	if len(o.Signature) == len(store.CommandKey{}) {
		return l.Remember(store.CommandKey(o.Signature), &store.Accepted{
			Offset:   o.CommandOffset,
			Recorded: o.RecordedTime.UnixNano(),
		})
	}

	if ofLost && l.p.isOffsetDerivedID(o.CommandID, o.CommandOffset) || o.Kind != event.Accepted || o.Replayed ||
		len(o.Events) > 0 {
		return nil
	}

	k := store.Accepted{Offset: o.CommandOffset, Recorded: o.RecordedTime.UnixNano(), Version: o.Version}
	k.SetDigest(o.Digest)
	return l.Remember(commandKeyOf(o.Address().Key(), o.Principal, o.CommandID), &k)
}

// load writes everything into the store. If it fails, the store must be rebuilt.
func (l *loader) load(ctx context.Context) error {
	if err := l.Load(ctx); err != nil {
		return fmt.Errorf("restore %s from %s/%d: %w", l.p, l.p.topics.Events, l.p.number, err)
	}

	l.p.cp = l.Checkpoint
	return nil
}
