package load

import (
	"context"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// DeadLetter is a step of a saga that follows from a row or a deadline, and has failed.
type DeadLetter struct {
	// File and Line are empty for a deadline.
	File    string `json:"file,omitempty"`
	Line    int64  `json:"line,omitempty"`
	Reactor string `json:"reactor"`
	// Event is the type of the event that the reactor has handled, and Stream is its stream.
	Event  string `json:"event"`
	Stream string `json:"stream"`
	// Command is the type of the refused command, and To is its stream. Both are empty if the reactor has failed.
	Command string `json:"command,omitempty"`
	To      string `json:"to,omitempty"`
	// Code is set if the command's handler has rejected it.
	Code string `json:"code,omitempty"`
}

// findDeadLetters adds the dead letters of the file's rows to the report, including those of earlier runs. The chain
// has ended, so all that reactors still have to do for these rows is dead.
func (r *run) findDeadLetters(ctx context.Context) error {
	var byRow map[string][]DeadLetter
	err := retry(ctx, func() error {
		byRow = map[string][]DeadLetter{}
		for _, reactor := range r.Reach.Reactors {
			if err := r.addDeadLetters(ctx, reactor, byRow); err != nil {
				return err
			}
		}

		return nil
	})
	if err != nil || len(byRow) == 0 {
		return err
	}

	for entry, err := range r.Plan.Entries() {
		if err != nil {
			return err
		}

		for _, letter := range byRow[entry.ID] {
			letter.File = entry.File().Path
			letter.Line = entry.Line()
			r.report.addDeadLetter(letter)
		}
	}

	for _, letter := range byRow[r.Plan.DeadlineRow()] {
		r.report.addDeadLetter(letter)
	}

	return nil
}

func (r *Report) addDeadLetter(letter DeadLetter) {
	r.DeadLetterCount++
	if len(r.DeadLetters) < MaxExamples {
		r.DeadLetters = append(r.DeadLetters, letter)
	}
}

// addDeadLetters adds the unfinished work of a reactor to the rows that have caused it.
func (r *run) addDeadLetters(ctx context.Context, reactor consumerinfo.Effects, byRow map[string][]DeadLetter) error {
	pending, err := reactor.Pending(ctx, r.System)
	if err != nil {
		return err
	}

	unfinished := unfinishedOf(pending)
	offsets := map[event.Position][]int64{} // by partition
	for at := range unfinished {
		offsets[consumerinfo.PartitionOf(at)] = append(offsets[consumerinfo.PartitionOf(at)], at.Offset)
	}

	for at, wanted := range offsets {
		slices.Sort(wanted)
		topic := r.Topics(at.Aggregate).Events
		records, err := partitionlog.Existing(ctx, r.Admin(), r.Kafka, topic, at.Partition, wanted)
		if err != nil {
			return err
		}

		for _, at.Offset = range slices.Sorted(maps.Keys(records)) {
			var e event.Envelope
			if err := record.ParseEvent(records[at.Offset], at.Aggregate, nil, &e); err != nil {
				return err
			}

			row, isOwn := r.rowOfEvent(&e)
			if !isOwn {
				continue
			}

			for _, letter := range unfinished[at] {
				letter.Reactor = reactor.Describe().Name
				letter.Event = e.Type
				letter.Stream = e.Address().String()
				byRow[row] = append(byRow[row], letter)
			}
		}
	}

	return nil
}

// unfinishedOf returns the dead letters of each event, with only their commands.
func unfinishedOf(pending consumerinfo.Pending) map[event.Position][]DeadLetter {
	unfinished := map[event.Position][]DeadLetter{}
	for _, dead := range pending.DeadCommands {
		if !dead.Dropped {
			to := event.Address{Tenant: dead.Tenant, Aggregate: dead.Aggregate, Stream: dead.Stream}
			letter := DeadLetter{Command: dead.Type, To: to.String(), Code: dead.Rejection}
			unfinished[dead.Event] = append(unfinished[dead.Event], letter)
		}
	}

	for _, e := range pending.Events {
		for _, command := range e.Commands {
			letter := DeadLetter{Command: command.Type, To: string(command.Stream)}
			unfinished[e.Event] = append(unfinished[e.Event], letter)
		}

		if len(unfinished[e.Event]) == 0 {
			unfinished[e.Event] = []DeadLetter{{}}
		}
	}

	return unfinished
}
