// Package event defines events, outcomes, positions and errors, which all parts of cqrsflow share. It has no
// dependencies outside of cqrsflow and the standard library.
//
// A client sends a command to a stream, which an [Address] identifies. The command processor decides the command,
// appends the resulting events to the stream, and records an [Outcome]. Consumers get each event as a [Recorded]. The
// outcome contains a [Position], which the client can pass to a query to read its own writes.
//
// # Errors
//
// A command handler rejects a command with [Reject]. Use errors.As to obtain the [*Rejection] and its code. Nearly all
// other errors of cqrsflow wrap one category, such as [ErrInvalid] or [ErrUnavailable]. Use errors.Is to test for a
// category.
//
// See https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/glossary.md for definitions of the terms.
package event
