// Package store is the processor's local store of one partition: a cache of the log in a Pebble database. It has the
// state of each stream, the deduplication window, the unique index, and the checkpoint that says how much of the log
// these reflect. Only this package knows the keys (keys.go).
//
// There are three ways to write. A Batch has what one Kafka transaction has committed. A Loader has the events that a
// restore reads from the log, and a SnapshotLoader what it reads from the snapshots topic. Each of them writes the
// checkpoint last.
//
// Because the store can be rebuilt from the log, it has no write-ahead log. This is safe because Pebble writes its
// memtables to disk in order, so the checkpoint on disk never covers more than the data on disk. After a crash, it
// determines where to continue reading the log.
package store
