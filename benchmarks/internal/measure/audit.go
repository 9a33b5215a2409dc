package measure

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// audit compares the records of an events topic with the events that some commands must produce.
type audit struct {
	// versions contains the version that each command must produce, by its ID.
	versions map[string]int64
	orders   map[string]bool
	// bodies contains the first right event of each command.
	bodies map[string]string
	events results.Events
}

func newAudit(commands []command) *audit {
	a := &audit{versions: map[string]int64{}, orders: map[string]bool{}, bodies: map[string]string{}}
	for _, c := range commands {
		a.versions[c.id] = c.version
		a.orders[c.order] = true
		if c.version != rejected {
			a.events.Expected++
		}
	}

	return a
}

// add counts a record. It ignores the records of other orders.
func (a *audit) add(record *kgo.Record) {
	if !a.orders[string(record.Key)] {
		return
	}

	id, version := identify(record)
	first, isCopy := a.bodies[id]
	switch {
	case a.versions[id] == rejected, version != strconv.FormatInt(a.versions[id], 10):
		a.events.Wrong++
	case !isCopy:
		a.bodies[id] = string(record.Value)
	case first == string(record.Value):
		a.events.Repeated++
	default:
		a.events.Wrong++
	}
}

func (a *audit) result() results.Events {
	events := a.events
	events.Lost = events.Expected - len(a.bodies)
	return events
}

// identify returns the ID of the command that has caused an event, and the event's version.
func identify(record *kgo.Record) (commandID, version string) {
	headers := map[string]string{}
	for _, header := range record.Headers {
		headers[header.Key] = string(header.Value)
	}
	if id, ok := headers["ce_causationid"]; ok {
		return id, headers["ce_streamversion"]
	}

	// An event of Kafka Streams has the headers of its command, and begins with the version.
	return headers["ce_id"], string(record.Value[:min(1, len(record.Value))])
}
