// Package indexing implements package elasticsearch. It fills and searches the built-in indexes of lists, and the
// custom indexes of an application.
//
// An index is a read model like any other: a consumer group reads the events, and the versions, checkpoints and dead
// letters are stored in PostgreSQL (package postgres). For each batch, the sink (sink.go) takes these steps:
//
//  1. It gets the documents from its source.
//  2. It sends the documents, and a copy of the checkpoint (upload.go).
//  3. It stores the checkpoint in PostgreSQL.
//
// There are two sources:
//
//   - An index of events builds its documents from the events of the batch (event_source.go).
//   - An index of states mirrors the rows of lists (row_source.go). It waits until the lists include the events
//     (status.go), reads the rows of the events' streams and the rows that refer to these streams (rows.go), and sends
//     a document or a tombstone for each row (row_writer.go).
//
// An index reads the versions of the lists that belong to its own release, even if they are not active yet. So a new
// release can fill its lists and its indexes before it is deployed.
//
// Two invariants make that safe:
//
//   - A document's external version grows with every change, and no document is ever deleted. So it is harmless to
//     send a document twice, late, or from several processes.
//   - The copy of a checkpoint is never behind the checkpoint in PostgreSQL. Otherwise the index has lost writes, and
//     is replaced by a new one (loss.go).
//
// If a list has dead-lettered a stream, the stream keeps its stale row and its stale documents, and the list's indexes
// dead-letter the same events. They retry these events as soon as the list has applied them.
//
// # Reasons
//
//   - An index of states mirrors rows, because documents that are folded from events would be a second definition of
//     each state. Change data capture would need another server, and has positions for which no caller can wait.
//   - A document of an index of events is a pure function of one event, without joins or updates, so a repeated batch
//     writes the same documents. The function gets no personal data, so it needs no keys, and an erasure has nothing to
//     remove. Kafka Connect's sink would index the encoded events without upcasters, deletions or tenants.
//   - Tombstones replace deleted documents, because Elasticsearch forgets the version of a deleted document, and a
//     frozen process could then write it again. The sink finds the documents of a stream's events with a search,
//     because only the index knows how many there are.
//   - A bulk request is not atomic, so the sink withdraws the documents of dead-lettered events. A deletion is applied
//     at once, and again after the retry.
//   - The copies of the checkpoints are not in every shard, so only `verify` notices a loss in another one. It does not
//     compare an index of events, because that would read the whole log again.
//   - With tenants, a custom search may contain only listed parts, because a list of forbidden parts would soon be
//     incomplete.
//
// A list's index has one replica if the cluster has a second node. If OpenSearch demands the same number of copies in
// each zone, as Amazon's Multi-AZ with Standby does, cqrsflow creates one copy for each zone instead. It does the same
// for custom indexes, unless their settings have number_of_replicas.
//
// An alias that somebody has removed is added again. Elasticsearch refuses to restore a snapshot of an index under
// another name unless include_aliases is false, and such a copy is not maintained. After a loss of PostgreSQL, the
// alias is removed from the former index. An index that was removed from the application keeps its alias, and is
// reported as unknown once its consumer has been forgotten.
package indexing
