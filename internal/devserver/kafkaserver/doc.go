// Package kafkaserver runs a Kafka broker inside the process: franz-go's kfake, with its data on disk and at a fixed
// address. It serves `cqrsflow dev`, tests, and applications that configure no servers (cqrsflow.New), so that they
// need no installation. It speaks the real protocol, with Kafka 4's transactions (transaction.version 2), but it is a
// single broker without replication.
//
// This package is an implementation detail of cqrsflow. Applications should not import it, and its API is not
// supported.
//
// # Durability
//
// Everything acknowledged survives the end of the process, even kill -9, because it was handed to the operating system
// before the response. It does not survive a power failure. kfake's SyncWrites option would protect against a power
// failure, but two fsyncs per batch on its only goroutine are too slow for a development machine. Only kfake's small
// state files are synced.
//
// kfake on its own does not handle kill -9 well:
//   - It treats a transaction without an end marker as aborted, but writes no marker. The next transaction of the same
//     producer ID is then hidden as well, or, after a second crash, makes the aborted records readable.
//   - A commit consists of many writes (a marker and an offset per partition, and the producer), and a kill between
//     them leaves a partial commit.
//   - A batch and its index entry are two writes, and a batch without its entry does not count as transactional.
//   - Everything after an incomplete entry in pids.log or groups.log is lost at the next start.
//
// Therefore, if the last server was not closed, Start repairs the data (recover.go). It removes the writes that were in
// progress at the time of the kill, none of which were acknowledged. It also makes kfake give each transactional ID a
// new producer ID, which fences clients that outlived the broker. To recognise an interrupted commit, the journal
// records the last commit that was begun (journal.go). This makes commits atomic for clients that bump the epoch with
// each transaction (KIP-890: franz-go and others, on a broker with transaction.version 2). For older clients, an
// interrupted commit stays as kfake leaves it: aborted in partitions without a marker.
//
// # Differences from Kafka
//
//   - Nothing is ever deleted. Retention and compaction are off, and committed offsets do not expire, regardless of the
//     topic's configuration. (kfake compacts a partition by deleting and rewriting its files, so a kill -9 in between
//     would lose data.) Disk usage grows until the directory is removed.
//   - message.timestamp.type is stored and reported, but has no effect: records keep their producer's timestamp.
//   - The API versions do not match any Kafka release, since a broker's internal requests are missing. Clients should
//     check the finalized feature transaction.version instead of guessing a release.
//   - If a write fails because the disk is full, producers get an error, but a commit whose marker cannot be written is
//     reported as a success. kfake only logs the error.
//   - Idempotent producers that are not transactional lose their sequence numbers in a crash, so a retry after the
//     crash can be written twice.
//   - Group members are forgotten in a crash, and there is no initial rebalance delay, so groups form immediately.
//   - A member can expire while it waits for a slower member to join. It gets no response then, and joins again only
//     after its request has timed out.
//
// Clients should be closed before the server. A franz-go client with enabled metrics (see kgo.DisableClientMetrics)
// spends two seconds in Close trying to push them to a broker that is gone.
package kafkaserver
