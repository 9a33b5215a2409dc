package projection

import (
	"context"
	"io/fs"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/part"
)

// Spec specifies a projection: the tables of its read model, and how events change them. Name, SchemaVersion,
// Migrations, and either On or Apply are required.
//
// Each version of the read model has its own schema, which is the search path of all statements, so name tables without
// a schema. The functions must be safe for concurrent use, because two versions can be filled at the same time. They
// must have no effect outside the transaction: to notice a forgotten SchemaVersion, cqrsflow passes them all events
// again, some with invented personal fields, in a temporary version.
//
// If the projection receives events of tenants (cqrsflow.Tenants), each table needs the column "tenant text NOT NULL",
// which must be part of its unique keys. Statements, views and queries need not mention the column: they see only the
// rows of one tenant, and new rows get that tenant. To read the rows of all tenants, use all_<table>, or create a view
// whose name begins with all_.
type Spec struct {
	// Name is the name of the projection, such as "open_tickets": lower case letters, digits and underscores.
	Name string
	// SchemaVersion is the version number of the projection, starting at 1. Raise it when you change the tables or the
	// way in which events are applied. A new version of the read model is then built before readers see it.
	//
	// A change that needs no rebuild, such as a new SQL index, can instead be a further migration file with a higher
	// number, which is run on the existing tables. In a deployment without `cqrsflow migrate`, a query that needs a new
	// column gets 503 until the new version has caught up, and so does a query that reads or joins a new projection.
	// `cqrsflow projection rollback` cannot undo a change of SchemaVersion, because the previous tables need the
	// previous code. Roll back the deployment instead.
	SchemaVersion int
	// Migrations contains the numbered SQL files that create the tables, in the format of goose.
	Migrations fs.FS
	// SQLViews defines the views that readers use, in the schema <prefix>_views. Each key is the name of such a view.
	// The key's value names the read model's table or view from which that view selects. If SQLViews is nil, there is
	// one view, which shows the table or view that is named after the projection.
	SQLViews map[string]string
	// Relations lets policies permit single rows (see decider.Relation). It contains, by view and by relation, the SQL
	// condition that the caller is in this relation with a row. $user stands for the caller's ID, and a subquery can
	// read the projection's tables. Beside a subquery, the view's own columns need the view's name:
	//
	//	{
	//		"parcels": {"driver": "driver = $user", "watchers": "watchers @> ARRAY[$user]"},
	//		"scans":   {"driver": "scans.parcel IN (SELECT p.id FROM parcels p WHERE p.driver = $user)"},
	//		"depots":  {"driver": "true", "watchers": "true"},
	//	}
	//
	// In a custom query, a view then contains only the rows that the caller may see. If it lacks a relation on which
	// that depends, reading it fails. The condition "true" puts every user into the relation, and "false" nobody.
	//
	// A relation has one user, unless an aggregate declares a relation of the same name with several users. Changing
	// Relations requires no new SchemaVersion.
	Relations map[string]map[string]string

	// On contains the handlers for event types. Events of other types are ignored. If one of the types has personal
	// fields, On must also have a handler for decider.Forgotten, which removes the erased data from the tables.
	On []Handler
	// Apply applies a batch of events in Go. Use it instead of On if the projection must read its tables. Apply must
	// use tx, and must neither commit it nor roll it back.
	//
	// Beside Apply, On has only the handlers for decider.Forgotten and decider.Deleted. Unless Raw is set, they are
	// required if Apply receives the events of an aggregate type that has personal fields, or is deletable. Such a
	// handler runs after Apply has got all events up to the handler's event.
	//
	// PostgreSQL cannot store the character NUL, so commands that contain it are invalid. If your handlers or older
	// events can contain it anyway, Apply must pass text through [CleanText], and JSON through [CleanJSON]. With On,
	// cqrsflow does that for all string arguments.
	//
	// If an event can never be applied, Apply should return the result of consumers.DeadLetter. It may return
	// PostgreSQL's errors unchanged. After consumers.DeadLetter, an error that the data of an event causes, or a panic,
	// cqrsflow finds the event and dead-letters it. To do so, it calls Apply again with parts of the batch, possibly
	// several times in one transaction.
	//
	// After any other error, the batch is retried until it succeeds, and later events wait. The error is logged, and
	// after 30 s the projection is reported as not ready. The process stays ready for requests.
	Apply func(ctx context.Context, tx pgx.Tx, b *Batch) error

	// Aggregates names the aggregate types or boundaries whose events Apply receives. The default is all of them.
	Aggregates []string
	// Outcomes makes Apply also receive the outcomes of commands that produced no event, such as rejections. Commands
	// without a valid signature for their tenant are left out.
	Outcomes bool
	// Raw makes Apply receive events that are not decoded (event.Recorded.Body is nil), including events of types that
	// are not registered.
	// Personal fields stay encrypted in these events, so a stored copy is erased together with the log.
	Raw bool
	// Filter, if set, selects events by their envelope. Events for which it returns false are skipped without being
	// decoded. A handler in On gets decider.Forgotten and decider.Deleted regardless of Filter.
	Filter func(*event.Envelope) bool

	// Parallel declares that the order of different streams does not matter, and that no two partitions change the same
	// row. Several processes can then share the work, and an unreadable partition does not block the others. By
	// default, one process applies all events, in the order of their recorded times.
	Parallel bool
	// Durable makes each transaction wait until it is on disk, which can take a tenth of a second. By default, a crash
	// of PostgreSQL can undo a batch together with its checkpoint, and the batch is then applied again.
	Durable bool

	// Indexes maps the names of indexes to their definitions, such as "orders (customer, id)". The indexes are created
	// when a version of the read model has caught up with the log, because filling a table is several times faster
	// without them. Adding an index requires no new SchemaVersion. To change a definition, give the index a new name.
	// An index that is removed from this map stays in the database until that version of the read model is dropped.
	// The active version is still updated while it gets a new index, unless the table is partitioned.
	Indexes map[string]string
	// ViewColumns are computed columns that the views have in addition to the columns of the tables, written as in a
	// SELECT: "(state->>'dueAt')::timestamptz AS due_at". Changing them requires no new SchemaVersion.
	ViewColumns []string

	// VolatileColumns names the columns whose values do not follow from the events, such as the name of the host, as
	// "column" or "table.column". `cqrsflow migrate`, `verify` and `projection diff` do not compare them. Changing them
	// requires no new SchemaVersion.
	VolatileColumns []string

	// RetainedTables names the tables that are filled from outcomes, which Kafka keeps only for a limited time. These
	// tables are skipped when the read model is compared with the log.
	RetainedTables []string
	// CopyRetained, if set, copies rows from the previous version of the read model, which is in the schema fromSchema.
	// Use it for rows that can no longer be rebuilt from the log.
	//
	// It is called whenever readers switch to another version. After an upgrade or a rollback, the tables in fromSchema
	// have another SchemaVersion, and may have other columns or not exist. If CopyRetained returns an error, readers
	// stay with the previous version, and the switch is retried.
	CopyRetained func(ctx context.Context, tx pgx.Tx, fromSchema string) error
}

// Part adds a projection to an application. It runs in the process role "project". Like the built-in projections, it
// has migrations, rebuilds, a dead-letter queue and metrics, and it supports the header Cqrs-After. If the Spec is
// invalid, the application fails to start with an error that wraps [event.ErrConfig].
//
// If the projection is removed from the application, queries of its SQL views fail. Its tables remain until `cqrsflow
// consumer forget` deletes them.
func Part(spec Spec) (p part.Part) {
	hidden.Set[any](&p, spec)
	return p
}

// Handler queues the statements for events of one type. Create it with [On].
type Handler struct {
	// Event is the type of the events, such as "ticket.v1.Opened".
	Event string
	queue
}

type queue = hidden.Value[func(*pgx.Batch, *event.Recorded)]

// On returns a Handler that queues SQL statements for every event with a body of type E. E must be the current type of
// the event, because old types are upcast. The function may be called more than once for an event.
//
// The statements for a batch of events are sent together, in order, and are committed with the checkpoint, so each
// event counts exactly once. Unless the Spec is Parallel, any number of streams can change the same row, such as a
// counter, and the statements of an event see the changes of all earlier events.
//
// If a statement fails because of an event's data, or if the function panics, the event and the later events of its
// stream are dead-lettered.
func On[E proto.Message](f func(q *pgx.Batch, e *event.Recorded, body E)) Handler {
	h := Handler{Event: codec.NameOf[E]()}
	if f != nil { // a nil function is reported when the application starts
		h.queue = hidden.Of(func(q *pgx.Batch, e *event.Recorded) { f(q, e, e.Body.(E)) })
	}

	return h
}

// Queue calls the handlers in s.On for the events, which adds their statements to q. It then passes all string
// arguments in q through [CleanText], also those in a *string, a []string, a map[string]string or named arguments.
// Applications need Queue only to inspect the statements in tests.
func (s Spec) Queue(q *pgx.Batch, events []event.Recorded) {
	for i := range events {
		e := &events[i]
		body, ok := e.Body.(proto.Message)
		if !ok {
			continue
		}

		name := codec.Name(body)
		for _, h := range s.On {
			if h.Event == name {
				hidden.Get(h)(q, e)
			}
		}
	}

	// PostgreSQL rejects text that contains U+0000. Without CleanText, any caller could send that character to get a
	// stream dead-lettered.
	for _, statement := range q.QueuedQueries {
		for i, argument := range statement.Arguments {
			statement.Arguments[i] = cleanArgument(argument)
		}
	}
}
