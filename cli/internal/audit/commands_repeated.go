package audit

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/logtail"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// commandID identifies a command and its repetitions. An ID is unique only within its stream. The sender does not
// count, because an operator may send the command again.
type commandID struct {
	address event.Address
	id      string
}

// newCommandID returns the same value for both spellings of an idempotency key.
func newCommandID(address event.Address, id string) commandID {
	if bare, ok := wire.UnquoteKey(id); ok && !wire.IsPermanentID(bare) {
		id = bare
	}

	return commandID{address, id}
}

// candidates contains the commands without an outcome of their own, until a repetition with an outcome is found.
// Of several commands with one ID, it has the last.
type candidates map[commandID]*LostCommand

// removeRepeated removes the commands of a log's partitions for which another record with the same ID has an outcome.
// It searches all partitions, because a record can have been sent to a wrong one.
func removeRepeated(ctx context.Context, scans []*commandScan) error {
	remaining := candidates{}
	for _, scan := range scans {
		for i := range scan.lost {
			command := &scan.lost[i]
			remaining[newCommandID(command.address, command.ID)] = command
		}
	}

	for _, scan := range scans {
		if err := remaining.search(ctx, scan); err != nil {
			return err
		}
	}

	for _, scan := range scans {
		scan.lost = slices.DeleteFunc(scan.lost, func(c LostCommand) bool {
			return remaining[newCommandID(c.address, c.ID)] == nil
		})
	}

	return nil
}

// search removes the candidates that have been decided in a partition.
func (c candidates) search(ctx context.Context, scan *commandScan) error {
	p := &scan.source
	var names record.Names
	err := c.read(ctx, p, p.Topics.Outcomes, func(rec *kgo.Record) {
		outcome, err := record.ParseOutcome(rec, p.Log, &names)
		if err != nil {
			return
		}

		isCurrent := rec.Offset >= scan.firstOutcome
		c.remove(newCommandID(outcome.Address(), outcome.CommandID), rec.Partition, outcome.CommandOffset, isCurrent)
	})
	if err != nil {
		return err
	}

	// Events prove a decision whose outcome is gone.
	var logged event.Envelope
	return c.read(ctx, p, p.Topics.Events, func(rec *kgo.Record) {
		if record.ParseEvent(rec, p.Log, &names, &logged) != nil {
			return
		}

		isCurrent := rec.Offset >= p.Recovery.Beginning().Events
		c.remove(newCommandID(logged.Target(), logged.CausationID), rec.Partition, logged.CommandOffset, isCurrent)
	})
}

// read visits the records of a topic while there are candidates.
func (c candidates) read(ctx context.Context, p *logtail.Partition, topic string, visit func(*kgo.Record)) error {
	if len(c) == 0 {
		return nil
	}

	_, err := partitionlog.Find(ctx, p.Client, p.Span(topic, 0), func(rec *kgo.Record) bool {
		visit(rec)
		return len(c) == 0
	})
	return err
}

// remove removes the candidate with the ID of a command that has been decided. isCurrent is false if the command's
// offset is from before a restore or a recovery. A default ID is made of an offset, which is used again after these, so
// it is repeated only by a later command.
func (c candidates) remove(id commandID, partition int32, offset int64, isCurrent bool) {
	lost := c[id]
	if lost == nil {
		return
	}

	isLater := isCurrent && partition == lost.Partition && offset >= lost.Offset
	if lost.hasOwnID || isLater {
		delete(c, id)
	}
}
