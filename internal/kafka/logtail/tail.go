package logtail

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Tail describes the last transaction of a partition.
type Tail struct {
	// NextCommand is the offset after the last command that has an outcome, or 0 if no outcome remains.
	NextCommand int64
	// Events, Outcomes and DeadLetters are the aborted records that must be appended again.
	Events, Outcomes, DeadLetters []*kgo.Record

	events, outcomes ending
}

// Missing returns all records that must be appended again. There are none unless the transaction is torn.
func (t *Tail) Missing() []*kgo.Record { return slices.Concat(t.Events, t.Outcomes, t.DeadLetters) }

// Read returns the tail. further contains the witnesses outside the partition's topics. It may be called while an owner
// writes, but the missing records are complete only after Verify has succeeded. Errors are those of partitionlog.Read.
func (p *Partition) Read(ctx context.Context, further ...Witness) (_ *Tail, err error) {
	tail := &Tail{}
	begin := p.Recovery.Beginning()
	if tail.events, err = p.findEnding(ctx, p.Span(p.Topics.Events, begin.Events), math.MaxInt64); err != nil {
		return nil, err
	}
	if tail.outcomes, err = p.findEnding(ctx, p.Span(p.Topics.Outcomes, begin.Outcomes), math.MaxInt64); err != nil {
		return nil, err
	}

	known, err := p.collectWitnesses(ctx, tail, further)
	if err != nil {
		return nil, err
	}

	if tail.Outcomes, err = p.findTornRun(ctx, tail.outcomes, known); err != nil {
		return nil, err
	}

	if lastOutcome := tail.lastOutcome(); lastOutcome != nil {
		last, _ := decisionOf(lastOutcome)
		known = witnesses{last.Producer: last.Command} // no other transaction has both its outcomes and missing events
		tail.NextCommand = last.Command + 1

		letters := tornLetters{last: last}
		if err := p.readLetters(ctx, lastOutcome.Timestamp, letters.offer); err != nil {
			return nil, err
		}

		tail.DeadLetters = letters.records
	}

	tail.Events, err = p.findTornRun(ctx, tail.events, known)
	return tail, err
}

// lastOutcome returns the last outcome, including the missing ones, or nil.
func (t *Tail) lastOutcome() *kgo.Record {
	if n := len(t.Outcomes); n > 0 {
		return t.Outcomes[n-1]
	}

	return t.outcomes.last
}

// collectWitnesses returns the witnesses of commands after the last committed outcome.
func (p *Partition) collectWitnesses(ctx context.Context, tail *Tail, further []Witness) (witnesses, error) {
	known := witnesses{}
	add := func(witness Witness) {
		if witness.Command > tail.outcomes.decision.Command {
			known.add(witness)
		}
	}

	add(tail.events.decision)
	for _, witness := range further {
		add(witness)
	}

	if tail.outcomes.abortedAt.IsZero() {
		return known, nil
	}

	return known, p.readLetters(ctx, tail.outcomes.abortedAt, func(rec *kgo.Record, isAborted bool) {
		if decision, ok := decisionOf(rec); ok && !isAborted {
			add(decision)
		}
	})
}

// LossError means that events and outcomes contradict each other, and that no aborted records can repair that.
type LossError struct {
	// Topic is the topic that lacks records, and Commands names the commands of these records.
	Topic    string
	Commands string
}

func (e *LossError) Error() string {
	return fmt.Sprintf("%s lacks the records of decided commands: %s", e.Topic, e.Commands)
}

// Verify returns a *LossError unless the events and the outcomes end with the same command once the missing records are
// appended. No owner may have been writing when the end offsets were read.
func (p *Partition) Verify(ctx context.Context, tail *Tail) error {
	lastEvent := tail.events.decision.Command
	lastOutcome := tail.lastOutcome()
	switch {
	case lastOutcome == nil && len(tail.Events) > 0:
		return &LossError{Topic: p.Topics.Events, Commands: record.DescribeCommands(tail.Events)}
	case lastOutcome == nil:
		return nil // outcomes expire
	case lastEvent >= tail.NextCommand:
		last := record.DescribeCommands([]*kgo.Record{tail.events.last})
		commands := fmt.Sprintf("from offset %d up to %s", tail.NextCommand, last)
		return &LossError{Topic: p.Topics.Outcomes, Commands: commands}
	case tail.events.last == nil && p.Start[p.Topics.Events] > p.Recovery.Beginning().Events && len(tail.Events) == 0:
		return nil // all events were deleted, so the restore depends on snapshots
	}

	// Each outcome has the position of the last command with events, so the usual case needs no further read.
	last, err := record.ParseOutcome(kafkaclient.CloneRecord(lastOutcome), p.Log, nil)
	lacksEvents := err == nil && last.Position.Aggregate != "" && last.Position.Offset > lastEvent
	if !lacksEvents && len(tail.Events) == 0 {
		return nil
	}

	return p.verifyEvents(ctx, tail)
}

// verifyEvents compares the missing events with the outcomes after the last committed event.
func (p *Partition) verifyEvents(ctx context.Context, tail *Tail) error {
	lastEvent := tail.events.decision.Command
	var records []*kgo.Record
	var outcomes []wire.Outcome
	add := func(rec *kgo.Record, isAborted bool) {
		rec = kafkaclient.CloneRecord(rec) // parsing can change a record
		outcome, err := record.ParseOutcome(rec, p.Log, nil)
		if err == nil && !isAborted && outcome.HasAppended() && outcome.CommandOffset > lastEvent {
			records = append(records, rec)
			outcomes = append(outcomes, outcome)
		}
	}

	matched, err := p.findEnding(ctx, p.Span(p.Topics.Outcomes, p.Recovery.Beginning().Outcomes), lastEvent)
	if err != nil {
		return err
	}

	if err := p.read(ctx, matched.rest, add); err != nil {
		return err
	}

	for _, rec := range tail.Outcomes {
		add(rec, false)
	}

	events := make([]event.Envelope, len(tail.Events))
	for i, rec := range tail.Events {
		if record.ParseEvent(kafkaclient.CloneRecord(rec), p.Log, nil, &events[i]) != nil {
			events[i] = event.Envelope{} // matches no outcome
		}
	}

	if matches(outcomes, events) {
		return nil
	}

	commands := record.DescribeCommands(append(records, tail.Events...))
	if n := len(outcomes); n > 0 {
		last := &outcomes[n-1]
		commands += fmt.Sprintf(", until version %d of stream %s was written", last.Version, last.Address().Key())
	}

	return &LossError{Topic: p.Topics.Events, Commands: commands}
}
