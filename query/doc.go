// Package query is the query side for programs. A [Spec] defines a query of a read model in SQL, which the HTTP API
// serves. Options such as [After] and [Where] are for the typed reads of package cqrsflow: cqrsflow.Read and
// cqrsflow.Ask.
//
// A read model lags behind the log: it is eventually consistent. For read-your-writes, pass the position in a command's
// result to [After]; over HTTP, that is the header Cqrs-After.
package query
