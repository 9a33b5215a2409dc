// Package query defines custom queries, and the options for reading streams, lists and queries from Go.
//
// A [Spec] defines a custom query: a function that reads a read model with SQL. The HTTP API serves the query, and
// cqrsflow.RunQuery runs it from Go.
//
// An [Option] configures a typed read, which is a call of cqrsflow.RunQuery or of a method of cqrsflow.Reader. A
// [Filter] is an option that selects rows of a list:
//
//	orders.List(ctx,
//		query.Equal("customer", "ada"),
//		query.Not(query.In("status", "shipped", "cancelled")),
//		query.AtLeast("total", "10.00"),
//		query.Sort("-total"))
//
// Read models are eventually consistent: they lag behind the log. To read your own writes, pass the position from a
// command's result to [After]. Over HTTP, send the position in the header Cqrs-After.
package query
