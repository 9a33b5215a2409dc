package history

import (
	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
)

// This file has what a batch stores for readstore.History.Summary, in place of index entries for each event, which
// would take a quarter of PostgreSQL's time for the history. Each row of counters has one writer, because its key
// includes the partition. The column that marks the latest events depends on where the batches ended, so `verify`
// ignores it.

// latestEvents is how many events of each scope a batch adds to the index by time. It is more than a summary shows,
// because a summary leaves out deleted streams.
const latestEvents = 50

// scope is the primary key of the "totals" table.
type scope struct {
	aggregate, tenant string
	partition         int32
}

type counters struct{ streams, events, commands int64 }

// totals is what a batch adds to the "totals" table.
type totals map[scope]*counters

// summarize counts the events of a batch, and reports for each whether it is among the latest of its scope.
func summarize(events []event.Recorded) (added totals, isLatest []bool) {
	added = totals{}
	isLatest = make([]bool, len(events))
	for i := len(events) - 1; i >= 0; i-- {
		e := &events[i]
		key := scope{e.Aggregate, e.Tenant, e.Partition}
		counted := added[key]
		if counted == nil {
			counted = &counters{}
			added[key] = counted
		}

		counted.events++
		if e.Version == 1 {
			counted.streams++
		}
		if e.LastOfCommand && e.CausationID != "" {
			counted.commands++
		}

		isLatest[i] = counted.events <= latestEvents
	}

	return added, isLatest
}

const addTotals = `INSERT INTO totals AS t (aggregate, tenant, partition, streams, events, commands)
	VALUES ($1, $2, $3, $4, $5, $6)
	ON CONFLICT (aggregate, tenant, partition) DO UPDATE SET streams = t.streams + excluded.streams,
		events = t.events + excluded.events, commands = t.commands + excluded.commands`

// queue queues one statement for each scope. Most batches have only one, for which arrays would cost more.
func (t totals) queue(statements *pgx.Batch) {
	for key, counted := range t {
		statements.Queue(addTotals, key.aggregate, key.tenant, key.partition,
			counted.streams, counted.events, counted.commands)
	}
}
