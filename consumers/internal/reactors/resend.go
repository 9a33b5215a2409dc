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
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

// maxAutomaticResends is how often a dead-lettered command is sent again without an operator: by default, for about an
// hour and a half. The limit does not apply to a release mismatch.
const maxAutomaticResends = 10

// maxMismatchDoublings limits the pause during a release mismatch: by default, to about five minutes.
const maxMismatchDoublings = 6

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

	ends, err := kafkaclient.Complete(listEnds(d.reactor.admin, ctx, slices.Collect(maps.Keys(targets))...))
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
			d.names[nameOf(letter)] = true
		}
	}

	clear(d.letters.commands)
	return nil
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

		own, err := r.withoutDropped(ctx, letters.list(r.ownsCause))
		if err != nil {
			r.cfg.Logger.Log(ctx, topology.GroupErrorLevel(err), "cannot look for dropped commands", "error", err)
			continue
		}

		r.countCommands(own)
		var due []record.DeadLetter
		stillSent := map[record.DeadLetter]bool{}
		for _, command := range own {
			stillSent[command] = sent[command]
			if at := r.resendTime(command); at != nil && !at.After(time.Now()) && !sent[command] {
				due = append(due, command)
			}
		}

		sent = stillSent
		for chunk := range slices.Chunk(due, drainLimit) {
			if err := r.resendAsOwner(ctx, chunk, sent); err != nil && ctx.Err() == nil {
				r.cfg.Logger.Warn("dead-lettered commands could not be sent again", "error", err)
			}
		}
	}
}

// ownsCause reports whether this member owns the partition of a command's event.
func (r *Reactor) ownsCause(command record.DeadLetter) bool {
	source := command.Cause.Event
	topic := topology.TopicsOf(r.cfg.Prefix, source.Aggregate).Events
	return r.assignments.Load().get(topicPartition{topic, source.Partition}) != nil
}

func (r *Reactor) countCommands(own []record.DeadLetter) {
	var counts jobs.Counts
	for _, command := range own {
		counts.Include(r.commandState(command))
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.commands = counts
}

// resendAsOwner sends the commands whose events this member still owns. It adds them to sent, unless they are to be
// tried again.
func (r *Reactor) resendAsOwner(ctx context.Context, due []record.DeadLetter, sent map[record.DeadLetter]bool) error {
	r.resending.Lock()
	defer r.resending.Unlock()

	due = slices.DeleteFunc(due, func(command record.DeadLetter) bool { return !r.ownsCause(command) })
	err := r.resend(ctx, due)
	for _, command := range due {
		sent[command] = !errors.Is(err, event.ErrUnavailable)
	}

	return err
}

// withoutDropped removes the dead letters of the verified commands that have been dropped, and returns the others. A
// dropped command has a dead letter again if it had been sent before the drop, and has failed after it.
func (r *Reactor) withoutDropped(ctx context.Context, all []record.DeadLetter) (kept []record.DeadLetter, _ error) {
	if len(all) == 0 {
		return nil, nil
	}

	partitions := map[topicPartition]bool{}
	for _, command := range all {
		partitions[dropPartitionOf(r.cfg.Prefix, command)] = true
	}

	if err := r.awaitTransactions(ctx, partitions); err != nil {
		return nil, err
	}

	var tombstones []*kgo.Record
	err := r.inspect(ctx, func(v *view) {
		for _, command := range all {
			if !command.Unverified && v.isDropped(command) {
				tombstones = append(tombstones, r.tombstone(command))
			} else {
				kept = append(kept, command)
			}
		}
	})
	if err != nil {
		return nil, err
	}

	return kept, r.write(ctx, tombstones)
}

func (r *Reactor) tombstone(command record.DeadLetter) *kgo.Record {
	return command.Tombstone(topology.TopicsOf(r.cfg.Prefix, command.Aggregate).DeadLetters)
}

// resendTime returns when a dead-lettered command is sent again, or nil if that needs an operator.
func (r *Reactor) resendTime(c record.DeadLetter) *time.Time {
	failures := c.Cause.Failures
	if !c.Automatic || failures < 1 {
		return nil
	}

	doublings := failures - 1
	if c.ReleaseMismatch {
		doublings = min(doublings/wire.MismatchAttemptsPerDoubling, maxMismatchDoublings)
	} else if failures > maxAutomaticResends {
		return nil
	}

	return new(c.DeadLetteredAt.Add(r.cfg.ResendAfter << doublings).UTC())
}

// resend derives commands from their events again, with the current code, and sends them in order. If some commands
// cannot be derived, it sends the others and returns an error about one of the failures.
func (r *Reactor) resend(ctx context.Context, letters []record.DeadLetter) error {
	commands, failures, err := r.deriveAll(ctx, letters)
	if err != nil {
		return err
	}

	if err := r.send(ctx, commands); err != nil {
		return err
	}

	var tombstones []*kgo.Record
	for _, letter := range letters {
		// The processor removes a dead letter when it decides the command, but does not know the key of an
		// unverified one.
		if letter.Unverified && failures[letter] == nil {
			tombstones = append(tombstones, r.tombstone(letter))
		}
	}

	if err := r.write(ctx, tombstones); err != nil || len(failures) == 0 {
		return err
	}

	var example error
	for letter, failure := range failures {
		if !errors.Is(example, event.ErrUnavailable) { // That error makes the caller try again.
			example = fmt.Errorf("the job %s: %w", r.commandJob(letter).ID, failure)
		}
	}

	return fmt.Errorf("%w: %d of %d dead-lettered commands cannot be sent again, such as %w",
		event.ErrInvalid, len(failures), len(letters), example)
}

// deriveAll returns the commands of some dead letters in order, and the reasons why the others cannot be derived.
func (r *Reactor) deriveAll(
	ctx context.Context, letters []record.DeadLetter,
) (commands []*outgoing, failures map[record.DeadLetter]error, _ error) {
	if len(letters) == 0 {
		return nil, nil, nil
	}

	events, err := r.readCauses(ctx, letters)
	if err != nil {
		return nil, nil, err
	}

	failures = map[record.DeadLetter]error{}
	for _, letter := range letters {
		command, err := r.deriveAgain(ctx, letter, events[letter.Cause.Event])
		switch {
		case err == nil:
			commands = insertInOrder(commands, command)
		case letter.Unverified:
			failures[letter] = fmt.Errorf("it may be forged or a copy from before a restore, so the event that it "+
				"names may be unrelated: %w", err)
		default:
			failures[letter] = err
		}
	}

	return commands, failures, nil
}

// send writes signed commands outside of a transaction, unless the reactor is paused.
func (r *Reactor) send(ctx context.Context, commands []*outgoing) error {
	if len(commands) == 0 {
		return nil
	}

	partitions, err := r.countTargetPartitions(ctx)
	if err != nil {
		return err
	}

	var enc record.Encoder
	var records []*kgo.Record
	for _, command := range commands {
		records = append(records, command.record(&enc, r.cfg.Prefix, partitions))
	}

	if err := r.checkMaySend(ctx); err != nil {
		return err
	}

	// An abandoned write could arrive after the reactor is shown as paused.
	ctx, cancel := txn.WithGracePeriod(ctx, endGrace)
	defer cancel()
	return r.write(ctx, records)
}

func (r *Reactor) checkMaySend(ctx context.Context) error {
	if err := r.cfg.CheckPause(ctx); err != nil {
		return fmt.Errorf("%s sends no commands during a pause, which `consumer resume` ends: %w", r, err)
	}

	return nil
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
	ends, err := kafkaclient.Complete(r.admin.ListEndOffsets(ctx, topics...))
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
		return nil, r.cfg.Aggregates[letter.Cause.Event.Aggregate].Redact(err)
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
