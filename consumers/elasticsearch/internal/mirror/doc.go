// Package mirror implements package elasticsearch. It mirrors the rows of lists in Elasticsearch, both in a list's
// built-in index and in the custom indexes of an application.
//
// An index is a read model like any other: a consumer group reads the events, and the versions, checkpoints and dead
// letters are stored in PostgreSQL (package postgres). However, the projection does not apply the events. For each
// batch, it takes these steps:
//
//  1. It waits until the lists include the events (status.go).
//  2. It reads the rows of the events' streams, and the rows that refer to these streams (rows.go).
//  3. It sends a document or a tombstone for each row, and a copy of the checkpoint (writer.go).
//  4. It stores the checkpoint in PostgreSQL.
//
// Two invariants make that safe:
//
//   - A document's external version grows with every change of its rows, and no document is ever deleted. So it is
//     harmless to send a document twice, late, or from several processes.
//   - The copy of a checkpoint is never behind the checkpoint in PostgreSQL. Otherwise the index has lost writes, and
//     is replaced by a new one (loss.go).
//
// If a list has dead-lettered a stream, the stream keeps its stale row and its stale documents, and the index
// dead-letters the same events. The index retries these events as soon as the list has applied them.
package mirror
