// Package event defines the types that all parts of cqrsflow share. It imports only the standard library.
//
// A client sends a [Command] to a stream, which an [Address] identifies. The command processor decides the command,
// appends the resulting events to the stream, and records an [Outcome]. Consumers read each event as an [Envelope]. The
// outcome contains a [Position], which the client can pass to a query to read its own writes.
//
// # Errors
//
// A command handler rejects a command with [Reject]. Use errors.As to obtain the [*Rejection] and its code. Nearly all
// other errors of cqrsflow wrap one category, such as [ErrInvalid] or [ErrUnavailable]. Use errors.Is to test for a
// category, and [SafeToRetry] to decide whether to repeat an operation.
//
// See https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/glossary.md for definitions of the terms.
package event
