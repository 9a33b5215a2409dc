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
	// command contains the event types of the current command.
	command []string
	// steps contains the events of the current command if it is a transaction. The field command is empty then.
	steps []event.Ref
}

// Values for the parameter fresh of newLoader.
const (
	replaceStore = true
	extendStore  = false
)

// newLoader returns a loader that must be closed. Set fresh to rebuild the store from scratch.
func newLoader(p *partition, cp store.Checkpoint, fresh bool) (*loader, error) {
	l, err := p.store.NewLoader(cp, fresh)
	return &loader{Loader: l, p: p}, err
}

// event adds an event. For the last event of a command, outcome is the command's outcome, or nil if it is missing.
func (l *loader) event(env *event.Envelope, outcome *event.Outcome) error {
	if err := l.Add(env); err != nil {
		return err
	}

	l.Checkpoint.Events++
	l.Checkpoint.Recorded = env.RecordedTime.UnixNano()
	// A command with events was accepted, even if its outcome is missing.
	commandLost := env.Offset < l.p.commandsLoss().Events
	if !commandLost {
		l.Checkpoint.LastAppend = max(l.Checkpoint.LastAppend, env.CommandOffset)
		l.Checkpoint.NextCommand = max(l.Checkpoint.NextCommand, env.CommandOffset+1)
	}

	if env.Transaction.Type == "" {
		l.command = append(l.command, env.Type)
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
		Types:    l.command,
		Steps:    l.steps,
	}
	if outcome != nil && outcome.CommandID == env.CausationID {
		accepted.SetDigest(outcome.Digest)
	}

	l.command = l.command[:0]
	l.steps = l.steps[:0]
	l.Checkpoint.NextEvent = max(l.Checkpoint.NextEvent, env.Offset+1)
	if commandLost && l.p.isOffsetDerivedID(env.CausationID, env.CommandOffset) {
		return nil
	}

	return l.Remember(commandKeyOf(env.Subject().Key(), env.Principal, env.CausationID), &accepted)
}

// outcome adds the outcome of a command that has no events in the log. An outcome that lists events is ignored. In that
// case, either the events are older than the part of the log that is read, or the transaction is incomplete because a
// broker stopped while it committed partition by partition, as kfake does.
func (l *loader) outcome(o *event.Outcome) error {
	l.Checkpoint.NextOutcome = max(l.Checkpoint.NextOutcome, o.Offset+1)
	commandLost := o.Offset < l.p.commandsLoss().Outcomes
	if !commandLost {
		l.Checkpoint.NextCommand = max(l.Checkpoint.NextCommand, o.CommandOffset+1)
	}

	if len(o.Signature) == len(store.CommandKey{}) {
		return l.Remember(store.CommandKey(o.Signature), &store.Accepted{
			Offset:   o.CommandOffset,
			Recorded: o.RecordedTime.UnixNano(),
		})
	}

	if commandLost && l.p.isOffsetDerivedID(o.CommandID, o.CommandOffset) {
		return nil
	}

	if o.Kind != event.Accepted || o.Replayed || len(o.Events) > 0 {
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
