// Package txn reads records as a member of a consumer group, and writes the results together with the group's offsets
// in Kafka transactions. The command processor and the reactors use it.
//
// # A transaction
//
// A [Session] has one consumer and two producers, each with its own transactional ID. For each poll, it runs these
// requests one after the other:
//
//  1. AddPartitionsToTxn registers all partitions of the transaction with the transaction coordinator.
//  2. Produce writes the records.
//  3. TxnOffsetCommit adds the offsets of the polled records, with the generation in which they were polled.
//  4. EndTxn commits. The coordinator responds when its decision is durable, and writes the markers afterwards.
//
// Step 1 is optional with version 2 of the transaction protocol (KIP-890), because each partition leader can register
// its own partitions. But the coordinator handles one registration at a time, and each leader that it refuses sleeps
// for 20 ms (add.partitions.to.txn.retry.backoff.ms). So step 1 is left out only for a single partition, and steps 2
// and 3 do not overlap.
//
// A transactional ID cannot be used again until its markers are written. So the producers take turns. A transaction
// begins only after the previous one has been committed, but their markers can reach the partitions in any order.
//
// # Torn transactions
//
// Kafka can commit a transaction in some partitions and abort it in others (KAFKA-21349), whatever EndTxn has returned.
// So a transaction is committed only after the previous one has been read back (readback.go), and each offset has a
// receipt as its metadata, with which the partition's next owner can do the same. Reactors let the session write the
// aborted records again (finish.go). The processor uses package logtail instead, which needs no receipt (ADR 94).
//
// # Fencing
//
// A member that has lost a partition must not commit anything for it. Three checks ensure that:
//
//   - The group coordinator rejects step 3 unless the member and its generation are current (KIP-447). Once it has
//     accepted the offsets, the partition's next owner waits until the transaction has ended.
//   - The session does not commit if a partition was revoked after the poll.
//   - A producer whose requests may still arrive is never used again (late.go). It is replaced by a new producer with
//     the same transactional ID and a higher epoch. A transaction is aborted in the same way.
//
// Appending without transactions would be faster, but the safety of the log would then depend on a lease.
//
// The package also ends transactions that hang ([Hanging], repeat.go), and removes members from a group ([Member],
// [Remove], ADR 29).
//
// Without permissions on the cluster, a hanging transaction can be ended only by the process that ran it, also after a
// restart with the same instance name. If that process never returns, the partition waits for an administrator, and the
// other processes log a warning.
//
// The doctor aborts an empty transaction with the ID <prefix>.doctor-<random> (trial.go), to find brokers that cannot
// reach each other's inter-broker listener. Running processes are not affected.
//
// Processes probe each other. If a probe proves that a process is gone, because its address refuses connections or
// belongs to a new process, the probing process removes the dead process from the consumer groups. A probe that only
// times out proves nothing, because the other process might just be busy.
//
// After each change of a leader, the first writes can wait once for up to replica.fetch.wait.max.ms, because a follower
// replica begins to fetch the partition from the new leader only after its current fetch from that broker has returned.
package txn
