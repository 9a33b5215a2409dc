package reactors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Commands is the Source of a dead-lettered command.
const Commands runner.Source = "commands"

// maxAutomaticResends is how often a dead-lettered command is sent again without an operator: by default, for about an
// hour and a half.
const maxAutomaticResends = 10

// deadLetteredCommands contains the reactor's dead-lettered commands. It is built from the dead-letter topics of the
// reactor's targets. It is not safe for concurrent use.
type deadLetteredCommands struct {
	reactor  *Reactor
	commands map[commandKey]record.DeadLetter
	// next contains the offset of the next record to read in each partition.
	next map[topicPartition]int64
}

// commandKey identifies a dead-lettered command by the partition and the key of its record.
type commandKey struct {
	topicPartition
	key string
}

func (r *Reactor) newDeadLetteredCommands() *deadLetteredCommands {
	return &deadLetteredCommands{
		reactor:  r,
		commands: map[commandKey]record.DeadLetter{},
		next:     map[topicPartition]int64{},
	}
}

// read reads the records that have been committed since the last call. Usually there are no new records, and read then
// needs only one request to Kafka.
func (d *deadLetteredCommands) read(ctx context.Context, listEnds lister) error {
	if len(d.reactor.cfg.Targets) == 0 { // an outbound topic has no commands
		return nil
	}

	targets := map[string]string{}
	for _, aggregate := range d.reactor.cfg.Targets {
		targets[topology.TopicsOf(d.reactor.cfg.Prefix, aggregate).DeadLetters] = aggregate
	}

	ends, err := listEnds(d.reactor.admin, ctx, slices.Collect(maps.Keys(targets))...)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return fmt.Errorf("%w: %s: dead-lettered commands: %w", event.ErrUnavailable, d.reactor, err)
	}

	ends.Each(func(end kadm.ListedOffset) {
		partition := topicPartition{end.Topic, end.Partition}
		if err != nil || end.Offset == d.next[partition] {
			return
		}

		span := partitionlog.Span{Topic: end.Topic, Partition: end.Partition, From: d.next[partition], To: end.Offset}
		if span.From > span.To { // the topic was recreated
			span.From = 0
		}

		err = partitionlog.Read(ctx, d.reactor.cfg.Admin, span, nil, func(rec *kgo.Record) (err error) {
			if !record.IsDeadLetter(rec, d.reactor.cfg.Name) {
				return nil
			}

			key := commandKey{partition, string(rec.Key)}
			if rec.Value == nil {
				delete(d.commands, key)
				return nil
			}

			d.commands[key], err = record.ParseDeadLetter(rec, targets[end.Topic])
			return err
		})
		if err == nil {
			d.next[partition] = end.Offset
		}
	})
	return err
}

// list returns the commands for which keep is true, in the order in which they were sent.
func (d *deadLetteredCommands) list(keep func(record.DeadLetter) bool) (out []record.DeadLetter) {
	for _, c := range d.commands {
		if keep(c) {
			out = append(out, c)
		}
	}

	slices.SortFunc(out, func(a, b record.DeadLetter) int {
		// Restored dead letters have no offset.
		return cmp.Or(cmp.Compare(a.Aggregate, b.Aggregate), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.Offset, b.Offset), comparePositions(a.Cause.Event, b.Cause.Event),
			cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.CommandID, b.CommandID))
	})
	return out
}

// deadCommandNames contains the verified commands that have been dead letters during a session. A name stays after a
// retry or a drop, because the command is settled then. The zero value is empty.
type deadCommandNames struct {
	letters *deadLetteredCommands
	names   map[string]bool
}

func (d *deadCommandNames) update(ctx context.Context, r *Reactor) error {
	if d.letters == nil {
		d.letters = r.newDeadLetteredCommands()
		d.names = map[string]bool{}
	}

	if err := d.letters.read(ctx, (*kadm.Client).ListCommittedOffsets); err != nil {
		return err
	}

	for _, letter := range d.letters.commands {
		if !letter.Unverified {
			d.names[droppedCommand(letter.CommandID, letter.Stream.In(letter.Aggregate))] = true
		}
	}

	clear(d.letters.commands)
	return nil
}

// commandsTo returns the dead-lettered commands that are addressed to a stream. If aggregate and stream are empty, it
// returns all dead-lettered commands.
func (r *Reactor) commandsTo(
	ctx context.Context,
	aggregate string,
	stream event.StreamKey,
) ([]record.DeadLetter, error) {
	letters := r.newDeadLetteredCommands()
	if err := letters.read(ctx, (*kadm.Client).ListCommittedOffsets); err != nil {
		return nil, err
	}

	return letters.list(func(c record.DeadLetter) bool {
		return (aggregate == "" || c.Aggregate == aggregate) && (stream == "" || c.Stream == stream)
	}), nil
}

// retryCommands sends dead-lettered commands again when they are due, until ctx ends. A command is sent by the member
// that owns its event's partition. If two members send it, the processor recognizes the duplicate by its ID.
func (r *Reactor) retryCommands(ctx context.Context) {
	letters := r.newDeadLetteredCommands()

	// A command stays dead-lettered until the processor has decided it again. sent prevents another resend meanwhile.
	sent := map[record.DeadLetter]bool{}
	for backoff.Sleep(ctx, r.cfg.ResendAfter) == nil {
		if err := letters.read(ctx, (*kadm.Client).ListCommittedOffsets); err != nil {
			r.cfg.Logger.Log(ctx, topology.GroupErrorLevel(err), "cannot look for dead-lettered commands", "error", err)
			continue
		}

		own := letters.list(func(command record.DeadLetter) bool {
			source := command.Cause.Event
			topic := topology.TopicsOf(r.cfg.Prefix, source.Aggregate).Events
			return r.assignments.Load().get(topicPartition{topic, source.Partition}) != nil
		})
		r.commandDeadLetters.Store(int64(len(own)))
		var due []record.DeadLetter
		stillSent := map[record.DeadLetter]bool{}
		for _, command := range own {
			stillSent[command] = sent[command]
			if !sent[command] && r.isResendDue(command) {
				due = append(due, command)
			}
		}

		sent = stillSent
		due, err := r.withoutDropped(ctx, due)
		if err != nil {
			r.cfg.Logger.Log(ctx, topology.GroupErrorLevel(err), "cannot look for dropped commands", "error", err)
			continue
		}

		err = r.resend(ctx, due)
		if err != nil && ctx.Err() == nil {
			r.cfg.Logger.Warn("dead-lettered commands could not be sent again", "error", err)
		}

		for _, command := range due {
			sent[command] = !errors.Is(err, event.ErrUnavailable)
		}
	}
}

// isResendDue reports whether a dead-lettered command is to be sent again without an operator.
func (r *Reactor) isResendDue(c record.DeadLetter) bool {
	failures := c.Cause.Failures
	if !c.Automatic || failures < 1 || failures > maxAutomaticResends {
		return false
	}

	delay := r.cfg.ResendAfter << (failures - 1) // doubles with each failure
	return time.Since(c.DeadLetteredAt) >= delay
}

// resend derives commands from their events again, with the current code, and sends them in order. If some commands
// cannot be derived, it sends the others and returns an error about the first failures.
func (r *Reactor) resend(ctx context.Context, letters []record.DeadLetter) error {
	if len(letters) == 0 {
		return nil
	}

	partitions, err := r.countTargetPartitions(ctx)
	if err != nil {
		return err
	}

	var failures []error
	for chunk := range slices.Chunk(letters, drainLimit) {
		events, err := r.readCauses(ctx, chunk)
		if err != nil {
			return err
		}

		var derived []*outgoing
		var tombstones []*kgo.Record
		for _, letter := range chunk {
			command, err := r.deriveAgain(ctx, letter, events[letter.Cause.Event])
			if err != nil && letter.Unverified {
				err = fmt.Errorf("it may be forged or a copy from before a restore, so the event that it names may be "+
					"unrelated: %w", err)
			}
			if err != nil {
				failures = append(failures,
					fmt.Errorf("%s to %s: %w", letter.Command, letter.Stream.In(letter.Aggregate), err))
				continue
			}

			derived = insertInOrder(derived, command)
			// The processor removes a dead letter when it decides the command, but does not know the key of an
			// unverified one.
			if letter.Unverified {
				tombstones = append(tombstones,
					letter.Tombstone(topology.TopicsOf(r.cfg.Prefix, letter.Aggregate).DeadLetters))
			}
		}

		var enc record.Encoder
		var commands []*kgo.Record
		for _, command := range derived {
			commands = append(commands, command.record(&enc, r.cfg.Prefix, partitions))
		}

		if err := r.write(ctx, commands); err != nil {
			return err
		}

		if err := r.write(ctx, tombstones); err != nil {
			return err
		}
	}

	if len(failures) == 0 {
		return nil
	}

	const maxReported = 5
	sent := len(letters) - len(failures)
	if more := len(failures) - maxReported; more > 0 {
		failures = append(failures[:maxReported], fmt.Errorf("and %d more, which `dead-letters list` shows", more))
	}

	return fmt.Errorf("%w: %d of %d dead-lettered commands were sent again; the others cannot be sent:\n%w",
		event.ErrInvalid, sent, len(letters), errors.Join(failures...))
}

// insertInOrder appends a command, but before the later commands of its event. Restored dead letters lack that order.
func insertInOrder(commands []*outgoing, added *outgoing) []*outgoing {
	i := len(commands)
	for i > 0 && commands[i-1].Cause.Event == added.Cause.Event && commands[i-1].position > added.position {
		i--
	}

	return slices.Insert(commands, i, added)
}

// readCauses reads the events that caused dead-lettered commands. Events that are not in the log are left out.
func (r *Reactor) readCauses(
	ctx context.Context,
	letters []record.DeadLetter,
) (map[event.Position]*kgo.Record, error) {
	// A dead letter may name an offset in an open transaction. Without a timeout, reading would wait for its end.
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	topics := slices.Collect(maps.Keys(r.topics))
	ends, err := r.admin.ListEndOffsets(ctx, topics...)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: the events of dead-lettered commands: %w", event.ErrUnavailable, r, err)
	}

	offsets := map[event.Position][]int64{} // by partition
	for _, c := range letters {
		// A forged cause can name any log and partition.
		e := c.Cause.Event
		if _, exists := ends.Lookup(topology.TopicsOf(r.cfg.Prefix, e.Aggregate).Events, e.Partition); exists {
			partition := event.Position{Aggregate: e.Aggregate, Partition: e.Partition}
			offsets[partition] = append(offsets[partition], e.Offset)
		}
	}

	out := map[event.Position]*kgo.Record{}
	for position, eventOffsets := range offsets {
		slices.Sort(eventOffsets)
		topic := topology.TopicsOf(r.cfg.Prefix, position.Aggregate).Events
		recs, err := partitionlog.Existing(ctx, r.admin, r.cfg.Client, topic, position.Partition,
			slices.Compact(eventOffsets))
		if err != nil {
			return nil, fmt.Errorf("%s: the events of dead-lettered commands: %w", r, err)
		}

		for _, rec := range recs {
			position.Offset = rec.Offset
			out[position] = rec
		}
	}

	return out, nil
}

// deriveAgain reacts to the event of a dead-lettered command with the current code, and returns the command with the
// same ID. rec is the event's record, or nil if the log does not contain it.
func (r *Reactor) deriveAgain(
	ctx context.Context,
	letter record.DeadLetter,
	rec *kgo.Record,
) (*outgoing, error) {
	if rec == nil {
		return nil, fmt.Errorf("the log has no event at %s; drop the command", letter.Cause.Event)
	}

	var recorded sourceEvent
	if err := record.ParseEvent(rec, letter.Cause.Event.Aggregate, nil, &recorded.Envelope); err != nil {
		return nil, err
	}

	if err := r.decrypt(ctx, &recorded); err != nil {
		return nil, err
	}

	const isPartial = true
	if err := r.checkErased(&recorded, isPartial); err != nil {
		return nil, err
	}

	caused, err := r.deriveCommands(&recorded)
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(caused, func(o outgoing) bool { return o.replaces(letter) })
	if i < 0 {
		return nil, fmt.Errorf("in this release of the program, event %s does not cause the same commands; retry it "+
			"with the release that sent it, or drop the command", recorded.ID())
	}

	caused[i].Cause.Failures = letter.Cause.Failures
	caused[i].ReadAgain = letter.ReadAgain
	return &caused[i], r.sign(&caused[i])
}

// replaces reports whether a command that has been derived again takes the place of a dead-lettered command. The ID
// alone does not show that: it names only a position among the event's commands to a stream, and another release may
// put a command there that has been decided already.
func (o *outgoing) replaces(letter record.DeadLetter) bool {
	return o.body.To == letter.Stream.In(letter.Aggregate) &&
		isSameCommand(pendingFormOf(&o.Command), deadCommandOf(letter).PendingCommand)
}
