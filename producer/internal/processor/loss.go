package processor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The log is the source of truth, so a store that contradicts it is rebuilt. But if records that were read earlier are
// missing from the log, the log itself has lost data. Continuing would mean deciding on states that no client has ever
// seen, and reusing versions that have been assigned before. So the partition stops. An operator then either brings the
// data back, or stops everything and recovers the remaining data (topology.Topology.Recover), which begins a new
// generation.
//
// All data that was derived in an earlier generation is then ignored. The local store is moved aside, and the records
// in the snapshots topic are skipped. If commands were lost, the command offsets in events and outcomes are ignored as
// well.

// errLost reports that the log has lost data that the store, the group or a snapshot has seen.
var errLost = fmt.Errorf("%w: the log lost data", event.ErrCorrupt)

// newLossError returns an errLost with a description of the loss and instructions for the operator.
func newLossError(p *partition, topic, format string, args ...any) error {
	return fmt.Errorf("%w: partition %s: %s; check the brokers first: if the data comes back, restart the processor; "+
		"to continue without it, stop every role and run `cqrsflow recover --lost %s/%d`",
		errLost, p, fmt.Sprintf(format, args...), topic, p.number)
}

// findRecreatedTopic returns a topic whose current ID differs from its recorded ID, which means that the topic was
// deleted and created again.
func (info topicInfo) findRecreatedTopic(topics topology.Topics) (topic string, ok bool) {
	for _, topic := range []string{topics.Events, topics.Commands, topics.Outcomes} {
		if id, ok := info.recorded[topic]; ok && id != info.ids[topic] {
			return topic, true
		}
	}

	return "", false
}

// checkAgainstLog returns an error if the store has seen data that the log does not have.
func (p *partition) checkAgainstLog(cp *store.Checkpoint, log bounds) error {
	loss, noted, err := p.notedLoss()
	if err != nil {
		return fmt.Errorf("restore %s: %w", p, err)
	}

	events := p.topics.Events
	outcomes := p.topics.Outcomes
	switch {
	case noted:
		return newLossError(p, loss.topic, "%s", loss.description)
	case cp.EventsID != log.eventsID:
		return newLossError(p, events, "topic %s was deleted and recreated", events)
	case cp.NextEvent > log.end[events]:
		return newLossError(p, events, "%s ends at offset %d, but events up to %d were processed",
			events, log.end[events], cp.NextEvent)
	case cp.NextOutcome > log.end[outcomes]:
		return newLossError(p, outcomes, "%s ends at offset %d, but outcomes up to %d were written",
			outcomes, log.end[outcomes], cp.NextOutcome)
	}

	return nil
}

// checkTruncation returns an error if the commands topic was truncated below the offset that has been decided.
// Comparing with the end offset would not be enough, because the topic may have grown again. New commands would then
// reuse the offsets of lost commands, and would be skipped.
func checkTruncation(ctx context.Context, admin *kadm.Client, part *partition, decided kadm.Offset) error {
	topic := part.topics.Commands
	decidedOffsets := kadm.Offsets{}
	decidedOffsets.Add(decided)
	truncated, err := topology.TruncatedOffsets(ctx, admin, decidedOffsets)
	if err != nil {
		return fmt.Errorf("restore %s: %w", part, err)
	}

	if truncation, ok := truncated.Lookup(topic, part.number); ok {
		return newLossError(part, topic, "%s was cut off at offset %d, but commands up to %d were decided",
			topic, truncation.At, decided.At)
	}

	return nil
}

// findOffsetRegression is called between writing a transaction and committing it. It reports records that were written
// at offsets which the store has seen before, which means that the log was truncated in the meantime.
func (p *partition) findOffsetRegression() (dataLoss, bool) {
	for i := range p.overlay.events {
		offset := p.overlay.events[i].record.Offset
		if offset < p.cp.NextEvent {
			description := fmt.Sprintf("an event was given offset %d, but events up to %d were processed",
				offset, p.cp.NextEvent)
			return dataLoss{topic: p.topics.Events, description: description}, true
		}

		if offset < txn.Unwritten {
			break // offsets ascend, so checking the first written record is enough
		}
	}

	for _, outcome := range p.overlay.outcomes {
		if outcome.Offset < p.cp.NextOutcome {
			description := fmt.Sprintf("an outcome was given offset %d, but outcomes up to %d were written",
				outcome.Offset, p.cp.NextOutcome)
			return dataLoss{topic: p.topics.Outcomes, description: description}, true
		}

		if outcome.Offset < txn.Unwritten {
			break
		}
	}

	return dataLoss{}, false
}

// recordID returns the ID of a record that has been written or read.
func recordID(rec *kgo.Record) store.RecordID {
	return store.RecordID{Next: rec.Offset + 1, ProducerID: rec.ProducerID, ProducerEpoch: int64(rec.ProducerEpoch)}
}

func producerOf(id store.RecordID) partitionlog.Producer {
	return partitionlog.Producer{ID: id.ProducerID, Epoch: int16(id.ProducerEpoch)}
}

// lastRecords returns the records that a checkpoint names.
func (p *partition) lastRecords(cp *store.Checkpoint) (refs []partitionlog.Ref) {
	add := func(topic string, id store.RecordID) {
		if id != (store.RecordID{}) {
			ref := partitionlog.Ref{Topic: topic, Partition: p.number, Offset: id.Next - 1, Producer: producerOf(id)}
			refs = append(refs, ref)
		}
	}
	add(p.topics.Events, cp.LastEvent)
	add(p.topics.Outcomes, cp.LastOutcome)
	add(p.topics.Snapshots, cp.LastSnapshot)
	return refs
}

// checkRecords checks records of the partition that were once committed. It reports whether one of them is aborted. It
// returns an error if an event or an outcome is gone, even if the log has grown beyond its offset again.
func (rs *restorer) checkRecords(ctx context.Context, part *partition, refs []partitionlog.Ref) (bool, error) {
	// The limit lets the next attempt report why the partition waits.
	const timeout = 30 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	statuses, err := rs.checker.Check(ctx, refs, func(ctx context.Context, stuck kadm.TopicsSet) error {
		return rs.unblocker(part, stuck.Topics()...)(ctx)
	})
	if err != nil {
		return false, fmt.Errorf("restore %s: %w", part, err)
	}

	for i, ref := range refs {
		isLog := ref.Topic == part.topics.Events || ref.Topic == part.topics.Outcomes
		if isLog && statuses[i] == partitionlog.Lost {
			return false, newLossError(part, ref.Topic, "the record %v was committed, but is no longer there", ref)
		}
	}

	return slices.Contains(statuses, partitionlog.Aborted), nil
}

// dataLoss describes a loss that was found while the partition was serving. The description is saved in the store,
// because the log may have grown beyond the lost offsets by the time that the store is opened again.
type dataLoss struct{ topic, description string }

// noteLoss saves a loss in the store, and waits until it is on disk.
func (p *partition) noteLoss(l dataLoss) error {
	return errors.Join(p.store.SetNote(store.DataLoss, []byte(l.topic+"\x00"+l.description)), p.store.Sync())
}

// notedLoss returns the loss that noteLoss has saved, if there is one.
func (p *partition) notedLoss() (l dataLoss, ok bool, err error) {
	b, ok, err := p.store.Note(store.DataLoss)
	l.topic, l.description, _ = strings.Cut(string(b), "\x00")
	return l, ok, err
}

// replaceStore renames the store's directory and opens an empty store. The old store is kept, because it may be the
// only remaining trace of the lost data (but see sweep.go).
func (p *Processor) replaceStore(part *partition) error {
	if part.store != nil {
		if err := part.store.Close(); err != nil {
			p.cfg.Logger.Warn("cannot close a local store", "partition", part.String(), "error", err)
		}

		part.store = nil
		aside := part.dir + ".lost-" + strconv.FormatInt(time.Now().Unix(), 10)
		if err := os.Rename(part.dir, aside); err != nil {
			return fmt.Errorf("move the local store of %s aside: %w", part, err)
		}

		p.cfg.Logger.Warn("the log was recovered after a loss: the local store is moved aside and rebuilt from the log",
			"partition", part.String(), "aside", aside,
			"recovered", time.UnixMilli(part.recovery.CurrentGeneration()).UTC())
	}

	var err error
	part.store, err = p.stores.Open(part.dir)
	return err
}

// commandsLoss returns the last loss of commands, or the zero value if there was none.
func (p *partition) commandsLoss() topology.CommandsLoss {
	if p.recovery == nil || p.recovery.Commands == nil {
		return topology.CommandsLoss{}
	}

	return *p.recovery.Commands
}

// isOffsetDerivedID reports whether a command ID was derived from the command's offset. A command without an ID gets
// such an ID. If the command was lost, a new command can get the same offset and therefore the same ID, and must not
// count as a repetition.
func (p *partition) isOffsetDerivedID(id string, offset int64) bool {
	return id == strconv.Itoa(int(p.number))+"-"+strconv.FormatInt(offset, 10)
}
