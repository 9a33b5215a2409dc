package logtail

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Witness is evidence that a producer has committed the decision of a command: a committed record, the group's offset,
// or the checkpoint of a local store.
type Witness struct {
	Producer partitionlog.Producer
	// Command is the offset of the command.
	Command int64
}

// WitnessesOf returns the witness that the processors' committed offset provides, if it has a receipt.
func WitnessesOf(decided kadm.Offset) []Witness {
	receipt := partitionlog.ParseReceipt(decided.Metadata)
	if len(receipt.Topics) == 0 {
		return nil
	}

	return []Witness{{Producer: receipt.Producer, Command: decided.At - 1}}
}

// witnesses contains the highest witnessed command of each producer.
type witnesses map[partitionlog.Producer]int64

func (w witnesses) add(witness Witness) {
	w[witness.Producer] = max(w[witness.Producer], witness.Command)
}

// cover reports whether the producer has committed the command, or a later one.
func (w witnesses) cover(decision Witness) bool {
	last, ok := w[decision.Producer]
	return ok && decision.Command <= last
}

// tornRun selects the first witnessed transaction among the aborted records of a topic. Any later one is a copy.
type tornRun struct {
	witnesses witnesses
	records   []*kgo.Record
}

// offer takes the next aborted record, and keeps a copy if the record is selected.
func (r *tornRun) offer(rec *kgo.Record, decision Witness) {
	begins := len(r.records) == 0 && r.witnesses.cover(decision)
	continues := len(r.records) > 0 && partitionlog.ProducerOf(r.records[0]) == decision.Producer
	if begins || continues {
		r.records = append(r.records, kafkaclient.CloneRecord(rec))
	}
}

// tornLetters selects the records of a dead-letter topic that are missing from the last transaction. Other writers
// share that topic, so an aborted record is missing unless a later record with its key is committed.
type tornLetters struct {
	// last is the decision of the transaction's last command.
	last    Witness
	records []*kgo.Record
}

// offer takes the next record of the topic.
func (l *tornLetters) offer(rec *kgo.Record, isAborted bool) {
	if !isAborted {
		l.records = slices.DeleteFunc(l.records, func(old *kgo.Record) bool { return bytes.Equal(old.Key, rec.Key) })
		return
	}

	decision, ok := decisionOf(rec)
	if ok && decision.Producer == l.last.Producer && decision.Command <= l.last.Command {
		l.records = append(l.records, kafkaclient.CloneRecord(rec))
	}
}

// decisionOf returns the producer and the command of a record. ok is false unless a processor has written the record.
func decisionOf(rec *kgo.Record) (_ Witness, ok bool) {
	command, ok := record.CommandOffsetOf(rec)
	return Witness{Producer: partitionlog.ProducerOf(rec), Command: command}, ok
}

// matches reports whether the events are exactly those that the outcomes list, in the same order.
func matches(outcomes []wire.Outcome, events []event.Envelope) bool {
	for i := range outcomes {
		outcome := &outcomes[i]
		if len(events) < len(outcome.Events) {
			return false
		}

		for j, ref := range outcome.Events {
			e := &events[j]
			if e.CommandOffset != outcome.CommandOffset || e.CausationID != outcome.CommandID || e.Ref() != ref {
				return false
			}
		}

		events = events[len(outcome.Events):]
	}

	return len(events) == 0
}
