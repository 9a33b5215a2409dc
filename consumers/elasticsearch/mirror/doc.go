// Package mirror is the engine of package elasticsearch, and not for programs. It mirrors the rows of collections in
// Elasticsearch, for searches.
//
// The index is a read model like the others: a consumer group reads the events, and its versions, checkpoints and
// parked events are in PostgreSQL (package postgres). But what it applies are not the events. For each stream in a
// batch, it waits until the rows include the event, and sends the row. So there is no second fold, and both kinds of
// query show the same. Documents carry the stream's version, so sending one twice, or late, does no harm.
//
// A stream that the rows have parked keeps its document, as it keeps its row. When its events have been applied after
// all, it is marked to be healed here (see pgmodel.Mirror).
package mirror
