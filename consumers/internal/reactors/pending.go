package reactors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// readPending returns the reactor's unfinished work. The reactor may be running. verify is applyOutcomes, or
// returns its commands unchanged.
//
// Work moves from the events topics to the dead-letter topics, and from both to the commands topics. The method reads
// them in that order, so it misses no work that moves meanwhile. It reads no old outcomes, which expire.
func (r *Reactor) readPending(
	ctx context.Context,
	decided consumerinfo.Cut,
	verify func(context.Context, event.Position, []record.DeadLetter) ([]record.DeadLetter, error),
) (pending consumerinfo.Pending, err error) {
	partitions := decided.Partitions()
	next := map[event.Position]int64{} // by partition
	keepWaiting := func(context.Context) error { return nil }
	for _, position := range partitions {
		if r.wants[position.Aggregate] == nil {
			continue
		}

		topic := topology.TopicsOf(r.cfg.Prefix, position.Aggregate).Events
		committed, err := partitionlog.StableOffset(ctx, r.admin, r.group, topic, position.Partition, keepWaiting)
		if err != nil {
			return pending, fmt.Errorf("%s: %w", r, err)
		}

		next[position] = max(committed.At, 0)
		position.Offset = committed.At
		if committed.At >= 0 {
			pending.Offsets = append(pending.Offsets, position)
		}
	}

	if err := r.awaitRepair(ctx); err != nil {
		return pending, err
	}

	work := pendingWork{events: map[event.Position]*consumerinfo.PendingEvent{}, drops: map[event.Position]droppedSet{}}
	addEvents := func(aggregate string, partition topicPartition, index *deadLetterIndex) {
		at := func(offset int64) event.Position {
			return event.Position{Aggregate: aggregate, Partition: partition.partition, Offset: offset}
		}
		pending.AddReplay(aggregate, partition.partition, index.replayFrom(next[at(0)]))
		for _, offset := range index.dropped.eventOffsets() {
			pending.Dropped = append(pending.Dropped, at(offset))
		}

		work.drops[at(0)] = index.dropped
		work.dead = append(work.dead, index.dropped.commands()...)
		for _, ptr := range index.list() {
			if !ptr.Dropped {
				work.addEvent(at(ptr.Offset), &ptr)
			}
		}
	}
	if err := r.readDeadLetters(ctx, addEvents); err != nil {
		return pending, err
	}

	letters := r.newDeadLetteredCommands()
	if err := letters.read(ctx, (*kadm.Client).ListEndOffsets); err != nil {
		return pending, err
	}

	rejections := map[string]int{} // the number of attempts, by the command's name
	for _, letter := range letters.list(func(record.DeadLetter) bool { return true }) {
		work.addCommand(letter)
		if letter.Rejection != "" {
			rejections[nameOf(letter)] = letter.Cause.Failures
		}
	}

	for _, position := range partitions {
		if !slices.Contains(r.cfg.Targets, position.Aggregate) {
			continue
		}

		undecided, err := r.readUndecided(ctx, position, decided[position])

		// A command that has been rejected since then must not also count as one that is sent without an operator.
		undecided = slices.DeleteFunc(undecided, func(c record.DeadLetter) bool {
			return c.Cause.Failures < rejections[nameOf(c)]
		})
		if err == nil && len(undecided) > 0 {
			undecided, err = verify(ctx, position, undecided)
		}

		if err != nil {
			return pending, fmt.Errorf("%s: read its undecided commands: %w", r, err)
		}

		for _, command := range undecided {
			work.addCommand(command)
		}
	}

	for _, position := range slices.SortedFunc(maps.Keys(work.events), comparePositions) {
		pending.Events = append(pending.Events, *work.events[position])
	}

	pending.DeadCommands = work.dead
	return pending, nil
}

// pendingWork collects the events and commands that a reactor has not finished.
type pendingWork struct {
	events map[event.Position]*consumerinfo.PendingEvent
	dead   []consumerinfo.DeadCommand
	// drops contains the drops of each partition. The offsets of its keys are 0.
	drops map[event.Position]droppedSet
}

func (w *pendingWork) addEvent(at event.Position, ptr *pointer) {
	w.events[at] = &consumerinfo.PendingEvent{Event: at, Commands: ptr.commands, IsReplay: ptr.isReadAgain}
}

// addCommand adds a dead-lettered or undecided command.
func (w *pendingWork) addCommand(c record.DeadLetter) {
	// A command can fail again after its drop, which w.dead has already.
	if !c.Unverified && w.drops[consumerinfo.PartitionOf(c.Cause.Event)].coversCommand(c) {
		return
	}
	if !c.Automatic {
		w.dead = append(w.dead, deadCommandOf(c))
		return
	}

	command := deadCommandOf(c).PendingCommand
	known := w.events[c.Cause.Event]
	switch {
	case known == nil:
		known = &consumerinfo.PendingEvent{Event: c.Cause.Event, Commands: []consumerinfo.PendingCommand{command}}
		w.events[c.Cause.Event] = known
	case known.Commands != nil && !slices.Contains(known.Commands, command):
		known.Commands = append(known.Commands, command)
	}

	known.IsReplay = known.IsReplay || c.ReadAgain
}

// unfinished is like Pending, but for the whole log: a command is pending until the processor has decided it. The
// events of DeadCommands are among the result's Events, unless the command is unverified, dropped, or rejected and not
// being retried.
func (r *Reactor) unfinished(ctx context.Context) (consumerinfo.Pending, error) {
	decided, err := r.readDecided(ctx)
	if err != nil {
		return consumerinfo.Pending{}, err
	}

	// None of these commands has an outcome yet.
	isUndecided := map[consumerinfo.PendingCommand]bool{}
	withoutOutcomes := func(_ context.Context, _ event.Position, all []record.DeadLetter) ([]record.DeadLetter, error) {
		for _, command := range all {
			isUndecided[deadCommandOf(command).PendingCommand] = true
		}

		return all, nil
	}
	pending, err := r.readPending(ctx, decided, withoutOutcomes)
	for _, command := range pending.DeadCommands {
		isAtRest := command.Rejection != "" && !isUndecided[command.PendingCommand]
		if !command.Unverified && !command.Dropped && !isAtRest {
			pending.Events = append(pending.Events, consumerinfo.PendingEvent{Event: command.Event})
		}
	}

	return pending, err
}

// readDecided returns the offset of the first undecided command in each partition of the reactor's logs and targets.
func (r *Reactor) readDecided(ctx context.Context) (consumerinfo.Cut, error) {
	logs := map[string]string{} // by commands topic
	for _, log := range slices.Concat(slices.Collect(maps.Keys(r.wants)), r.cfg.Targets) {
		logs[topology.TopicsOf(r.cfg.Prefix, log).Commands] = log
	}

	topics, err := kafkaclient.Complete(r.admin.ListTopics(ctx, slices.Collect(maps.Keys(logs))...))
	if err != nil {
		return nil, fmt.Errorf("%w: %s: list the commands topics: %w", event.ErrUnavailable, r, err)
	}

	committed, err := r.admin.FetchOffsets(ctx, topology.ProcessorGroup(r.cfg.Prefix))
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("%w: %s: read the processors' offsets: %w", event.ErrUnavailable, r, err)
	}

	decided := map[event.Position]int64{}
	topics.EachPartition(func(p kadm.PartitionDetail) {
		offset, _ := committed.Lookup(p.Topic, p.Partition) // without an offset, all commands are undecided
		decided[event.Position{Aggregate: logs[p.Topic], Partition: p.Partition}] = max(offset.At, 0)
	})
	return decided, nil
}

// readUndecided returns the reactor's commands in a partition of a commands topic, starting at firstOffset. They have
// the form of dead letters, whose time is that of the record.
//
// Only the reactor's own transactions count as verified here. A command that is sent again is not in a transaction, but
// its dead letter remains until it has been decided.
func (r *Reactor) readUndecided(
	ctx context.Context, partition event.Position, firstOffset int64,
) (commands []record.DeadLetter, err error) {
	topic := topology.TopicsOf(r.cfg.Prefix, partition.Aggregate).Commands
	starts, err := partitionlog.Starts(ctx, r.admin, partition.Partition, topic)
	if err != nil {
		return nil, err
	}

	ends, err := partitionlog.Ends(ctx, r.admin, partition.Partition, topic)
	if err != nil {
		return nil, err
	}

	firstOffset = max(firstOffset, starts[topic]) // the commands of an idle log may have expired
	span := partitionlog.Span{Topic: topic, Partition: partition.Partition, From: firstOffset, To: ends[topic]}
	isBoundary := r.cfg.Aggregates[partition.Aggregate].Members != nil
	err = partitionlog.Read(ctx, r.cfg.Admin, span, nil, func(rec *kgo.Record) error {
		c, _, err := record.ParseCommand(rec, partition.Aggregate, isBoundary, nil)
		if err != nil || c.Cause.Reactor != r.cfg.Name {
			return nil //nolint:nilerr // a malformed record is no command of the reactor
		}

		commands = append(commands, record.DeadLetter{
			Cause:          c.Cause,
			CommandID:      c.ID,
			Aggregate:      partition.Aggregate,
			Stream:         c.Address().Key(),
			Command:        c.Type,
			Offset:         rec.Offset,
			DeadLetteredAt: rec.Timestamp,
			ReadAgain:      c.ReadAgain,
			Automatic:      rec.Attrs.IsTransactional(),
			Unverified:     !rec.Attrs.IsTransactional(),
		})
		return nil
	})
	return commands, err
}

// applyOutcomes corrects the result of readUndecided for the commands that the processor has decided by now. A backup
// has no keys to verify signatures, so it uses the processor's result. It leaves out repetitions and other copies,
// because their originals are either in the backup or pending themselves.
func (r *Reactor) applyOutcomes(
	ctx context.Context, partition event.Position, commands []record.DeadLetter,
) ([]record.DeadLetter, error) {
	topic := topology.TopicsOf(r.cfg.Prefix, partition.Aggregate).Outcomes
	since := commands[0].DeadLetteredAt.Add(-wire.MaxClockSkew).UnixMilli()
	firsts, err := partitionlog.Since(ctx, r.admin, partition.Partition, since, topic)
	if err != nil {
		return nil, err
	}

	ends, err := partitionlog.Ends(ctx, r.admin, partition.Partition, topic)
	if err != nil {
		return nil, err
	}

	var names record.Names
	isCopy := map[int64]bool{} // by offset
	hasOffset := func(c record.DeadLetter, offset int64) int { return cmp.Compare(c.Offset, offset) }
	span := partitionlog.Span{Topic: topic, Partition: partition.Partition, From: firsts[topic], To: ends[topic]}
	err = partitionlog.Read(ctx, r.cfg.Admin, span, nil, func(rec *kgo.Record) error {
		outcome, err := record.ParseOutcome(rec, partition.Aggregate, &names)
		i, found := slices.BinarySearchFunc(commands, outcome.CommandOffset, hasOffset)
		if err == nil && found {
			commands[i].Unverified = outcome.Unverified
			commands[i].Automatic = !outcome.Unverified

			// Every other command that fails has DeadLettered.
			hasFailed := outcome.Kind != event.Accepted && outcome.Kind != event.Rejected
			isCopy[outcome.CommandOffset] = outcome.Replayed || (hasFailed && !outcome.DeadLettered)
		}

		return nil
	})
	return slices.DeleteFunc(commands, func(c record.DeadLetter) bool { return isCopy[c.Offset] }), err
}

func deadCommandOf(c record.DeadLetter) consumerinfo.DeadCommand {
	to := c.Stream.In(c.Aggregate)
	command := consumerinfo.PendingCommand{
		ID: c.CommandID, Type: c.Command, Stream: to.Stream, Count: c.Cause.Count, Others: c.Cause.Others,
	}
	return consumerinfo.DeadCommand{
		Event:          c.Cause.Event,
		PendingCommand: command,
		Tenant:         to.Tenant,
		Aggregate:      to.Aggregate,
		Rejection:      c.Rejection,
		ReadAgain:      c.ReadAgain,
		Unverified:     c.Unverified,
	}
}

func pendingFormOf(c *wire.Command) consumerinfo.PendingCommand {
	return consumerinfo.PendingCommand{
		ID: c.ID, Type: c.Type, Stream: c.Stream, Count: c.Cause.Count, Others: c.Cause.Others,
	}
}

// selectPending returns the commands of a restored event that were pending in the backup. It fails if the event no
// longer causes one of them, because another command at its position may have been decided already.
func selectPending(caused []outgoing, pending []consumerinfo.PendingCommand, e *sourceEvent) ([]outgoing, error) {
	missing := slices.Clone(pending)
	var selected []outgoing
	for _, command := range caused {
		form := pendingFormOf(&command.Command)
		isThis := func(stored consumerinfo.PendingCommand) bool { return isSameCommand(form, stored) }
		if slices.ContainsFunc(missing, isThis) {
			selected = append(selected, command)
			missing = slices.DeleteFunc(missing, isThis)
		}
	}

	if len(missing) > 0 {
		return nil, fmt.Errorf("%w: the backup lacks the command %s to %s, but in this release, event %s "+
			"does not cause the same commands; retry it with the release that sent the command, or drop it",
			event.ErrInvalid, missing[0].Type, missing[0].Stream, e.ID())
	}

	return selected, nil
}

// comparePositions orders positions by aggregate type, partition and offset.
func comparePositions(a, b event.Position) int {
	return cmp.Or(strings.Compare(a.Aggregate, b.Aggregate), cmp.Compare(a.Partition, b.Partition),
		cmp.Compare(a.Offset, b.Offset))
}
