// Package query defines custom queries, and the options for reading streams, lists and queries from Go.
//
// A [Spec] defines a custom query: a function that reads a read model with SQL. The HTTP API serves the query, and
// cqrsflow.RunQuery runs it from Go.
//
// An [Option] configures a typed read, which is a call of cqrsflow.RunQuery or of a method of cqrsflow.Reader. A
// filter is an option that selects rows of a list:
//
//	orders.List(ctx,
//		query.Equal("customer", "ada"),
//		query.Not(query.In("status", "shipped", "cancelled")),
//		query.AtLeast("total", "10.00"),
//		query.Sort("-total"))
//
// # Filters
//
// The filters are [Equal], [In], [AllOf], [AtLeast], [AtMost], [EarlierThan] and [Not]. A row must match all filters of
// a read.
//
// The field must be one of those passed to cqrsflow.List. Use its JSON name, such as "serialNumber" or "address.city".
//
// A value is a string, a number, a bool, a time.Time, a Timestamp or an enum. A string can also contain the name of an
// enum value ("shipped"), an amount of money ("11.77"), or a date in UTC ("2026-01-31"). If a field or a value is
// invalid, the read returns [event.ErrInvalid].
//
// An unset number or bool counts as its zero value. An empty string, an unset enum and an unset time match only filters
// made by [Not].
//
// # Consistency
//
// Read models are eventually consistent: they lag behind the log. To read your own writes, pass the position from a
// command's result to [After]. Over HTTP, send the position in the header Cqrs-After.
package query
