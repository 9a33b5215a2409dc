package validate

import (
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

// maxProblems is the maximum number of problems that a check reports.
const maxProblems = 20

// problems collects problems, up to maxProblems.
type problems struct {
	list []error
	more int // the number of problems that did not fit into the list
}

func (p *problems) add(format string, args ...any) {
	if len(p.list) == maxProblems {
		p.more++
		return
	}

	p.list = append(p.list, fmt.Errorf(format, args...))
}

func (p *problems) join() error {
	if p.more > 0 {
		p.list = append(p.list, fmt.Errorf("… and %d more", p.more))
	}

	return errors.Join(p.list...)
}

// commandPosition identifies a command by its place in a commands topic.
type commandPosition struct {
	aggregate string
	partition int32
	offset    int64
}

type streamKey struct{ aggregate, id string }

// commandKey identifies a command by its stream and its ID, which repeated commands share.
type commandKey struct {
	streamKey
	commandID string
}

// Check checks these rules of the log, and returns an error with all violations:
//   - Every command has exactly one outcome.
//   - The versions of a stream have no gaps and no duplicates.
//   - The events of a command are contiguous, and the last one is marked. Only one command with the same ID has events.
//   - An accepted command has exactly the events that its outcome names. Others have none.
//   - Recorded times never decrease within a stream.
//   - All records of a stream are on its partition.
func (l *Log) Check() error {
	p := &problems{}
	commands := map[commandPosition]*Record{}
	for i := range l.Commands {
		c := &l.Commands[i]
		commands[commandPosition{c.Aggregate, c.Partition, c.Offset}] = c
	}

	events := l.checkEvents(p, commands)
	l.checkOutcomes(p, commands, events)
	return p.join()
}

// checkEvents checks the rules for events and returns the events of each command.
func (l *Log) checkEvents(report *problems, commands map[commandPosition]*Record) map[commandPosition][]*Record {
	versions := map[streamKey]int64{}
	recorded := map[streamKey]time.Time{}
	eventsByCommand := map[commandPosition][]*Record{}
	positionByID := map[commandKey]commandPosition{}
	lastCommand := map[string]commandPosition{} // by partition
	for i := range l.Events {
		evt := &l.Events[i]
		if !evt.Transactional {
			report.add("%s: the event is not transactional", evt)
			continue
		}

		stream := streamKey{evt.Aggregate, evt.Key}
		version, err := evt.Number("ce_streamversion")
		if err != nil {
			report.add("%w", err)
			continue
		}

		if version != versions[stream]+1 {
			report.add("%s: version %d follows %d", evt, version, versions[stream])
		}

		versions[stream] = version
		if want := fmt.Sprintf("%s/%d", evt.Key, version); evt.Headers["ce_id"] != want {
			report.add("%s: its ID is %q, not %q", evt, evt.Headers["ce_id"], want)
		}

		if want := topology.PartitionOf(evt.Key, l.partitions); evt.Partition != want {
			report.add("%s: it belongs on partition %d", evt, want)
		}

		recordedAt, err := time.Parse(time.RFC3339Nano, evt.Headers["ce_recordedtime"])
		if err != nil || recordedAt.Before(recorded[stream]) {
			report.add("%s: recorded at %q, after %v", evt, evt.Headers["ce_recordedtime"], recorded[stream])
		}

		recorded[stream] = recordedAt
		offset, err := evt.Number("ce_commandoffset")
		if err != nil {
			report.add("%w", err)
			continue
		}

		command := commandPosition{evt.Aggregate, evt.Partition, offset}
		commandRecord := commands[command]
		if commandRecord == nil || commandRecord.Key != evt.Key {
			report.add("%s: its stream has no command at offset %d", evt, offset)
			continue
		}

		if id := commandID(commandRecord); evt.Headers["ce_causationid"] != id {
			report.add("%s: caused by %q, but the command at offset %d is %q",
				evt, evt.Headers["ce_causationid"], offset, id)
		}

		byID := commandKey{stream, commandID(commandRecord)}
		if earlier, ok := positionByID[byID]; ok && earlier != command {
			report.add("%s: command %q has events from both offset %d and %d",
				evt, byID.commandID, earlier.offset, offset)
		}

		positionByID[byID] = command
		partition := fmt.Sprintf("%s/%d", evt.Aggregate, evt.Partition)
		if previous, ok := lastCommand[partition]; ok {
			complete := endsWithLastEvent(eventsByCommand[previous])
			switch {
			case previous.offset > command.offset, previous.offset == command.offset && complete:
				report.add("%s: an event of command %d follows those of command %d",
					evt, command.offset, previous.offset)
			case previous != command && !complete:
				report.add("%s: the previous command, %d, has no event marked as last", evt, previous.offset)
			}
		}

		lastCommand[partition] = command
		eventsByCommand[command] = append(eventsByCommand[command], evt)
	}

	for partition, command := range lastCommand {
		if !endsWithLastEvent(eventsByCommand[command]) {
			report.add("%s: the last command, %d, has no event marked as last", partition, command.offset)
		}
	}

	return eventsByCommand
}

// endsWithLastEvent reports whether the final event is marked as the last event of its command.
func endsWithLastEvent(events []*Record) bool {
	return events[len(events)-1].Headers["ce_lastofcommand"] == "1"
}

// commandID returns the ID of a command. A command without the header is named after its partition and offset.
func commandID(c *Record) string {
	if id := c.Headers["ce_id"]; id != "" {
		return id
	}

	return fmt.Sprintf("%d-%d", c.Partition, c.Offset)
}

// checkOutcomes checks that each command has exactly one outcome, and that the outcome names the command's events.
func (l *Log) checkOutcomes(
	report *problems,
	commands map[commandPosition]*Record,
	events map[commandPosition][]*Record,
) {
	seen := map[commandPosition]bool{}
	for i := range l.Outcomes {
		outcomeRecord := &l.Outcomes[i]
		offset, err := outcomeRecord.Number("ce_commandoffset")
		if err != nil {
			report.add("%w", err)
			continue
		}

		position := commandPosition{outcomeRecord.Aggregate, outcomeRecord.Partition, offset}
		command := commands[position]
		switch {
		case !outcomeRecord.Transactional:
			report.add("%s: the outcome is not transactional", outcomeRecord)
		case seen[position]:
			report.add("%s: a second outcome of command %d", outcomeRecord, offset)
		case command == nil || command.Key != outcomeRecord.Key ||
			commandID(command) != outcomeRecord.Headers["ce_causationid"]:
			report.add("%s: an outcome of command %d, %q, which does not exist",
				outcomeRecord, offset, outcomeRecord.Headers["ce_causationid"])
		}

		seen[position] = true
		var outcome cqrsflowv1.Outcome
		if err := proto.Unmarshal(outcomeRecord.Value, &outcome); err != nil {
			report.add("%s: %w", outcomeRecord, err)
			continue
		}

		appended := events[position]
		switch {
		case outcome.Kind == cqrsflowv1.Outcome_KIND_UNSPECIFIED:
			report.add("%s: the outcome has no kind", outcomeRecord)
		case outcome.Kind != cqrsflowv1.Outcome_KIND_ACCEPTED || outcome.Replayed:
			if len(appended) > 0 {
				report.add("%s: the command was %v (replayed: %v) and has events",
					outcomeRecord, outcome.Kind, outcome.Replayed)
			}

			continue
		case len(appended) != len(outcome.Events):
			report.add("%s: the outcome names %d events, the log has %d",
				outcomeRecord, len(outcome.Events), len(appended))
			continue
		}

		for i, e := range outcome.Events {
			id := fmt.Sprintf("%s/%d", outcomeRecord.Key, e.Sequence)
			headers := appended[i].Headers
			if headers["ce_id"] != id || headers["ce_type"] != e.Type {
				report.add("%s: the outcome names %s %s, the log has %s %s",
					outcomeRecord, e.Type, id, headers["ce_type"], headers["ce_id"])
			}
		}
	}

	for position, command := range commands {
		if !seen[position] {
			report.add("%s: the command %q has no outcome", command, commandID(command))
		}
	}
}
