// Package table adds reports that need no SQL. A table is a read model in PostgreSQL whose rows are protobuf messages.
// Handlers change the rows in Go, and each event counts exactly once:
//
//	var sales = table.New[*cardv1.Sales]("sales", table.Key("shop")).
//		On(func(rows table.Rows[*cardv1.Sales], _ *event.Recorded, spent *cardv1.Spent) {
//			rows.At(&cardv1.Sales{Shop: spent.Shop}).Cents += int64(spent.Cents)
//		})
//
// [Part] adds the table to an application. It then has the endpoint GET /v1/sales with filters, sorting, pages and CSV,
// the SQL view "sales" with a column for each field, and a page in the console. Policies permit the action
// "sales.read". With cqrsflow.Tenants, each tenant has its own rows. [OfEvents] adds a table with a row for each event.
//
// A row can mix the data of many people, so it cannot be erased. Tables therefore get events with empty personal
// fields.
//
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/tables.md has the details.
package table

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/consumers/internal/tables"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/part"
)

// Table defines a table whose rows have the type R. It is immutable.
type Table[R proto.Message] struct{ definition }

type definition = hidden.Value[tables.Definition]

// New returns a table without handlers. The options must include a [Key]. The name has up to 32 lower case letters,
// digits and underscores, such as "daily_sales". In the path of the endpoint, the underscores become dashes.
func New[R proto.Message](name string, options ...Option) Table[R] {
	return Table[R]{hidden.Of(define[R](name, options))}
}

func define[M proto.Message](name string, options []Option) tables.Definition {
	declared := listing.TableOptions{Name: name, SchemaVersion: 1, Relations: map[string]string{}}
	for _, option := range options {
		option.apply(&declared)
	}

	return tables.Definition{Options: declared, Message: typeOf[M]()}
}

func typeOf[M proto.Message]() protoreflect.MessageType {
	var message M
	return message.ProtoReflect().Type()
}

// Name returns the name of the table, such as for query.Spec.Model.
func (t Table[R]) Name() string { return hidden.Get(t).Options.Name }

// On returns the table with a further handler, which gets every event with a body of the type E. E must be the current
// type of the event, because old types are upcast. The events of all streams arrive in the order in which they were
// recorded, and a handler sees the changes of all earlier events.
//
// A handler must be a pure function, because it is called several times for an event, also with rows that are still
// empty. Only the call with the right rows counts. If that call panics, it changes no row, and the event and the later
// events of its stream are dead-lettered.
//
// If an aggregate is deletable, the table must also handle *decider.Deleted, if only with an empty function.
func (t Table[R]) On[E proto.Message](handle func(rows Rows[R], e *event.Recorded, body E)) Table[R] {
	handler := tables.Handler{Event: typeOf[E]().Descriptor()}
	if handle != nil { // A nil function is reported when the application starts.
		handler.Handle = func(pass *tables.Pass, e *event.Recorded, body proto.Message) {
			handle(Rows[R]{pass}, e, body.(E))
		}
	}

	extended := hidden.Get(t)
	extended.Handlers = append(slices.Clip(extended.Handlers), handler)
	return Table[R]{hidden.Of(extended)}
}

// Rows gives a handler access to the rows of the event's tenant. Neither Rows nor a row may be used after the handler
// has returned.
type Rows[R proto.Message] struct{ pass *tables.Pass }

// At returns the row with a key, which the handler may change, except for the fields of the key. key is a message in
// which only these fields are set. If there is no such row, At adds one.
func (r Rows[R]) At(key R) R { return r.pass.At(key).(R) }

// Delete removes the row with a key, if there is one.
func (r Rows[R]) Delete(key R) { r.pass.Delete(key) }

// Part adds a table to an application. It is filled in the process role "project", from the first event on. If the
// table is invalid, the application fails to start with an error that wraps [event.ErrConfig].
func Part[R proto.Message](t Table[R]) part.Part { return partOf(hidden.Get(t)) }

// OfEvents adds a table with a row for each event of the type E, which is meant for SQL and BI tools. The row has the
// fields of the event that are not personal, and "stream", "version", "time" and "recorded_time". If several aggregate
// types have the event, it also has "aggregate". Each of these names gets the prefix "event_" if the event has such a
// field. The rows of a deleted stream are removed.
//
// The table shows what a decider.View hides, so the permission for a list does not open it.
func OfEvents[E proto.Message](name string, options ...Option) part.Part {
	declared := define[E](name, options)
	declared.IsOfEvents = true
	return partOf(declared)
}

func partOf(declared tables.Definition) (p part.Part) {
	hidden.Set[any](&p, declared)
	return p
}
