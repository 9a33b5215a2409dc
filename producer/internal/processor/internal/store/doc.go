// Package store is the processor's local store of one partition: a cache of the log in a Pebble database. It contains
// the state of each stream, the deduplication window, the permanent IDs, the unique index, and a checkpoint that
// records how much of the log this data reflects. The key layout (keys.go) is private to this package.
//
// There are three ways to write. A Batch writes the changes that one Kafka transaction has committed. A Loader writes
// the events that a restore reads from the log. A SnapshotLoader writes the records that a restore reads from the
// snapshots topic. Each of them writes the checkpoint last.
//
// Because the store can be rebuilt from the log, it has no write-ahead log. This is safe because Pebble writes its
// memtables (write buffers) to disk in order, so the checkpoint on disk never covers more than the data on disk. After
// a crash, the checkpoint determines where to continue reading the log.
package store
