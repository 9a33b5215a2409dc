package postgres

import (
	"context"
	"io/fs"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Spec specifies a read model by a function for each event type, which queues SQL statements. If a read model must
// process events in Go, implement ReadModel instead.
//
// If it gets events of tenants (cqrsflow.Tenants), each table needs the column "tenant text NOT NULL", which must be
// part of its unique keys. Statements, views and queries then see only the rows of one tenant, and new rows get it,
// without mentioning it. The rows of all tenants are in all_<table>; the program's own views keep seeing them if their
// names begin with all_.
type Spec struct {
	// Name, SchemaVersion and Migrations are those of ReadModel.
	Name          string
	SchemaVersion int
	Migrations    fs.FS
	// Views are those of ReadModel. If it is nil, there is one view, for the table or view with the model's name.
	Views map[string]string
	// On are the handlers for event types. Events of other types are ignored.
	On []Handler
	// Parallel declares that the order of different streams does not matter, and that no two partitions change the same
	// row. Several processes can then share the work, and no partition waits for one that cannot be read. By default,
	// one process applies all events, in the order of their recorded times.
	Parallel bool
}

// Handler determines what events of one type change. Create it with On.
type Handler struct {
	// Event is the event's type, such as "ticket.v1.Opened".
	Event string
	queue func(*pgx.Batch, *event.Recorded)
}

// On returns a Handler that queues SQL statements for every event with the body E. E must be the current type of the
// event, because old ones are upcast. The statements for a batch of events are sent together, in order, and are
// committed with the checkpoint, so each event counts exactly once. If a statement fails because of an event's data, or
// the function panics, the event and the later events of its stream are parked. Unless the Spec is Parallel, any number
// of streams can change the same row, such as a counter, and an event finds the rows of all earlier ones. The function
// may be called more than once for an event.
func On[E proto.Message](queue func(q *pgx.Batch, e *event.Recorded, body E)) Handler {
	if queue == nil {
		return Handler{Event: schemas.NameOf[E]()} // reported when the program starts
	}

	return Handler{Event: schemas.NameOf[E](), queue: func(q *pgx.Batch, e *event.Recorded) { queue(q, e, e.Body.(E)) }}
}

// HasFunc reports whether the handler was made by [On] with a function. A program with any other does not start.
func (h Handler) HasFunc() bool { return h.queue != nil }

// Model returns the read model for the spec.
func (s Spec) Model() ReadModel {
	if s.Views == nil {
		s.Views = map[string]string{s.Name: s.Name}
	}
	if s.Parallel {
		return parallel{specified{s}}
	}

	return specified{s}
}

type parallel struct{ specified }

func (parallel) Parallel() {}

// specified implements ReadModel for a Spec.
type specified struct{ spec Spec }

func (m specified) Name() string { return m.spec.Name }

func (m specified) SchemaVersion() int { return m.spec.SchemaVersion }

func (m specified) Migrations() fs.FS { return m.spec.Migrations }

func (m specified) Views() map[string]string { return m.spec.Views }

func (m specified) Apply(ctx context.Context, tx pgx.Tx, b *runner.Batch) error {
	var q pgx.Batch
	if err := m.Queue(ctx, &q, b, Tables{}); err != nil || q.Len() == 0 {
		return err
	}

	return tx.SendBatch(ctx, &q).Close()
}

func (m specified) Queue(_ context.Context, q *pgx.Batch, b *runner.Batch, _ Tables) error {
	for i := range b.Events {
		e := &b.Events[i]
		body, ok := e.Body.(proto.Message)
		if !ok {
			continue
		}

		name := schemas.Name(body)
		for _, h := range m.spec.On {
			if h.Event == name {
				h.queue(q, e)
			}
		}
	}

	for _, s := range q.QueuedQueries {
		for i, a := range s.Arguments {
			if text, ok := a.(string); ok { // otherwise, anybody could park a stream by sending U+0000
				s.Arguments[i] = Text(text)
			}
		}
	}

	return nil
}

// Declares returns nothing, which stands for the migrations.
func (specified) Declares() string { return "" }
