// Package mirror implements package elasticsearch. It mirrors the rows of lists in
// Elasticsearch, for full-text search.
//
// The index is a read model like any other: a consumer group reads the events, and the versions, checkpoints and dead
// letters are stored in PostgreSQL (package pgstore). However, the projection does not apply the events. For each
// stream in a batch, it waits until the list's row includes the event, and then sends the row. The state is therefore
// not computed a second time, and searches agree with other queries. Documents carry the stream's version, so it is
// harmless to send a document twice or late.
//
// If the list has dead-lettered a stream, the stream keeps its stale row and its stale document, and the index
// dead-letters the same events. The index retries these events as soon as the list has applied them.
package mirror
