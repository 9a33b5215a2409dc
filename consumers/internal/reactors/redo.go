package reactors

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Reads returns the logs that the reactor reads, by name.
func (r *Reactor) Reads() map[string]*aggregates.Type {
	logs := map[string]*aggregates.Type{}
	for log := range r.wants {
		logs[log] = r.cfg.Aggregates[log]
	}

	return logs
}

// Handles reports whether the reactor reacts to an event.
func (r *Reactor) Handles(e *event.Envelope) bool {
	return r.wants[e.Address().Log()][e.Type] && (r.cfg.Filter == nil || r.cfg.Filter(e))
}

// Redo sends the commands of finished events again. An event is finished when the reactor has read it, and each of its
// commands has been decided or dropped. It is not safe for concurrent use.
type Redo struct {
	reactor *Reactor
	// next contains the committed offset of each partition.
	next map[event.Position]int64
	// refusals contains the reasons why some of the events before these offsets are not repeated.
	refusals map[event.Position]string
	// dropped contains the names of the dropped commands, and hasDrops their events.
	dropped  map[string]bool
	hasDrops map[event.Position]bool
	// findEffective is the argument of NewRedo.
	findEffective EffectFinder
}

// EffectFinder returns the IDs of the commands that have appended events, with the streams to which they were sent. It
// looks for some IDs, and for the IDs that causation.IndexedID derives from them.
type EffectFinder func(ctx context.Context, firstIDs []string) (map[string][]event.Address, error)

// NewRedo reads which events are finished. The reactor may be running.
func (r *Reactor) NewRedo(ctx context.Context, findEffective EffectFinder) (*Redo, error) {
	pending, err := r.unfinished(ctx)
	if err != nil {
		return nil, err
	}

	redo := &Redo{
		reactor:       r,
		next:          map[event.Position]int64{},
		refusals:      map[event.Position]string{},
		dropped:       map[string]bool{},
		hasDrops:      map[event.Position]bool{},
		findEffective: findEffective,
	}
	for _, at := range pending.Offsets {
		redo.next[consumerinfo.PartitionOf(at)] = at.Offset
	}

	for _, unfinished := range pending.Events {
		redo.refusals[unfinished.Event] = "it is unfinished: it has a job, or a dead or undecided command"
	}

	for _, at := range pending.Dropped {
		redo.refusals[at] = "its job has been dropped"
	}

	for _, command := range pending.DeadCommands {
		if command.Rejection != "" && !command.Dropped {
			redo.refusals[command.Event] = "it has a rejected command, which is a dead job; retry or drop that job"
		}
		if command.Dropped {
			to := event.Address{Tenant: command.Tenant, Aggregate: command.Aggregate, Stream: command.Stream}
			redo.dropped[CommandName(command.ID, to)] = true
			redo.hasDrops[command.Event] = true
		}
	}

	return redo, nil
}

// Check returns the reasons why some events cannot be repeated. The events are as they are in the log.
func (d *Redo) Check(ctx context.Context, events []*event.Envelope) (map[*event.Envelope]string, error) {
	decrypted, err := d.decrypt(ctx, events)
	if err != nil {
		return nil, err
	}

	refusals := map[*event.Envelope]string{}
	caused := map[*event.Envelope][]*outgoing{}
	for i, e := range decrypted {
		if caused[events[i]], err = d.derive(e); err != nil {
			refusals[events[i]] = err.Error()
		}
	}

	return refusals, d.refuseRenumbered(ctx, caused, refusals)
}

// refuseRenumbered adds the events with a command that has had no effect under its ID, while another command of its
// type and stream has had one. Their IDs differ only in a number. If a release has added, removed or reordered
// handlers, the two can be the same command, which would take effect again.
func (d *Redo) refuseRenumbered(
	ctx context.Context, caused map[*event.Envelope][]*outgoing, refusals map[*event.Envelope]string,
) error {
	firstIDs := map[string]bool{}
	for _, commands := range caused {
		for _, command := range commands {
			firstID, _ := causation.SplitID(command.ID)
			firstIDs[firstID] = true
		}
	}

	effective, err := d.findEffective(ctx, slices.Collect(maps.Keys(firstIDs)))
	if err != nil {
		return err
	}

	// Both contain the names of commands. A group has the name of its first command.
	hasEffect := map[string]bool{}
	groupHasEffect := map[string]bool{}
	for id, streams := range effective {
		firstID, _ := causation.SplitID(id)
		for _, stream := range streams {
			hasEffect[CommandName(id, stream)] = true
			groupHasEffect[CommandName(firstID, stream)] = true
		}
	}

	for e, commands := range caused {
		for _, command := range commands {
			firstID, _ := causation.SplitID(command.ID)
			to := command.Address()
			if groupHasEffect[CommandName(firstID, to)] && !hasEffect[CommandName(command.ID, to)] {
				refusals[e] = fmt.Sprintf("only some of its commands %s to %s have taken effect, and a change of the "+
					"handlers may have renumbered them; check that stream, and publish what is missing",
					command.Type, to)
			}
		}
	}

	return nil
}

// Send sends the commands of events that have passed Check, in order. It fails while the reactor is paused.
func (d *Redo) Send(ctx context.Context, events []*event.Envelope) error {
	decrypted, err := d.decrypt(ctx, events)
	if err != nil {
		return err
	}

	var all []*outgoing
	for _, e := range decrypted {
		commands, err := d.derive(e)
		if err != nil {
			return fmt.Errorf("event %s: %w", e.ID(), err)
		}

		all = append(all, commands...)
	}

	return d.reactor.send(ctx, all)
}

func (d *Redo) decrypt(ctx context.Context, events []*event.Envelope) ([]*sourceEvent, error) {
	copies := make([]*sourceEvent, len(events))
	for i, e := range events {
		copies[i] = &sourceEvent{Recorded: event.Recorded{Envelope: *e}}
	}

	return copies, d.reactor.decrypt(ctx, copies...)
}

// derive returns the signed commands of an event, except for the dropped ones.
func (d *Redo) derive(e *sourceEvent) (commands []*outgoing, _ error) {
	at := event.Position{Aggregate: e.Address().Log(), Partition: e.Partition, Offset: e.Offset}
	if at.Offset >= d.next[consumerinfo.PartitionOf(at)] {
		return nil, errors.New("the reactor has not read it yet")
	}
	if refusal := d.refusals[at]; refusal != "" {
		return nil, errors.New(refusal)
	}

	if err := d.reactor.checkErased(e, d.hasDrops[at]); err != nil {
		return nil, err
	}

	caused, err := d.reactor.deriveCommands(e)
	if err != nil {
		return nil, fmt.Errorf("the reaction fails: %w", d.reactor.cfg.Aggregates[at.Aggregate].Redact(err))
	}

	for _, command := range caused {
		if d.dropped[CommandName(command.ID, command.Address())] {
			continue
		}

		command.ReadAgain = true
		if err := d.reactor.sign(&command); err != nil {
			return nil, err
		}

		commands = append(commands, &command)
	}

	if len(commands) == 0 && len(caused) > 0 {
		return nil, errors.New("its commands have been dropped")
	}

	return commands, nil
}
