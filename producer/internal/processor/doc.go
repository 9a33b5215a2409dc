// Package processor is the command processor: the single writer of each partition's events. It reads commands, decides
// them, and appends their events to the topics that are the event store, exactly once.
//
// # Steps
//
// A Processor has workers. Each worker is a member of the consumer group and has its own transactional session
// (worker.go, session.go, package txn). When a worker is assigned a partition (ownership.go), it
//
//  1. locks and opens the partition's local store (handover.go, internal/store), and
//  2. restores it (restore.go): it waits until the former owner's transaction has ended, and reads the log from the
//     store's checkpoint on. Without a usable store, it begins with the snapshots topic (snapshots.go).
//
// Then the worker receives commands (receive.go), and repeats one Kafka transaction for each poll (transaction.go):
//
//  3. The command handler (handler.go) takes each command through the flow: verify its sender, validate it
//     (validate.go), look for it in the deduplication window (window.go) and among the permanent IDs (permanent.go),
//     load its stream (load.go), replay its events (replay.go), check the permission (permission.go), decide
//     (decide.go; in an experiment, variant.go; over several streams, boundary.go), check unique values (unique.go),
//     append the events (append.go), and produce the outcome (outcome.go). The new states go into the partition's
//     overlay, which holds uncommitted changes in memory. The next command of the same stream finds its state there.
//  4. Write the records, and commit them with the commands' offsets. Then read them back (readback.go).
//  5. Move the overlay into the store and the cache. After an abort, drop the overlay: the commands are polled again.
//
// Some transactions also write a few snapshots of a snapshot round (round.go). A round is an incremental snapshot of
// the partition, which keeps the restore in step 2 short.
//
// With Config.Follow, the process keeps the stores of all partitions open and up to date (standby.go). Step 1 then only
// borrows the store, and step 2 reads the last few seconds of the log.
//
// # Invariants
//
//   - Events, outcome and offset of a command are committed together, or not at all. Every transaction commits an
//     offset, so Kafka rejects the commit of a worker that has lost the partition. This is called fencing (KIP-447).
//   - Kafka can tear a transaction nevertheless. So a transaction is committed only after the previous one has been
//     read back, and each restore first finishes a torn transaction (repair.go). An answered command is never decided
//     again.
//   - A partition decides nothing until its store has every event that a former owner could commit. So versions have
//     neither gaps nor duplicates, although Kafka has no conditional append.
//   - The store contains only committed data, and its checkpoint records exactly how much. The store is a cache:
//     whenever its contents are in doubt, it is restored or rebuilt from the log.
//   - If the result of a commit is unknown, the worker ends its session: it closes its Kafka clients and creates new
//     ones. The next session reads the result from the log.
//   - If the log contains less than the store has read, the log has lost data. The partition stops and waits for an
//     operator (loss.go).
//   - The window also remembers a command that was accepted without events. A repetition could otherwise have an
//     effect.
//   - A record's offset is known only after it has been produced, so heads and checkpoints take it from the record.
//   - Every command gets an outcome. A malformed record, a panic of the aggregate or an unreadable stream rejects that
//     command, not its batch. A command that crashes the process is reported at the next start (poison.go).
//   - The polls return a record for each offset that is neither a marker nor aborted (partitionlog.Poller), or report
//     that the offset has expired (gap.go).
//
// A partition is used by one goroutine at a time: by its follower, by the restoring goroutine, or by its worker.
//
// ADR 1 explains why this is sound, and docs/format/records.md describes the records.
//
// # Warm stores
//
// A follower reads the new events and outcomes of other partitions once a second. A store is warm if it is at most 5
// seconds or 1,000 records behind.
//
// Waiting for warm stores is useful only while another process decides the commands. So if no other process is in the
// consumer group, a starting process joins at once. The other processes can also leave the group while the new process
// is still filling its stores. The new process then waits for one session timeout, because one of them may only be
// restarting, and would return with warm stores. If none returns, the new process joins with the stores that it has.
//
// # Losses
//
// A loss in a partition is noticed if any of the following is true:
//
//   - The events topic and the outcomes topic do not end with the same command.
//   - The last records in the local store are no longer in Kafka.
//   - The records of the last transaction, which the receipt of its offset lists, are no longer in Kafka.
//   - A consumer's offset, or its checkpoint in PostgreSQL, is beyond the end of the partition. A checkpoint includes
//     Kafka's leader epoch, so the loss remains visible after new records have been written at the same offsets.
//
// # Size limits
//
// When Kafka refuses a record, the processor observes the lowest limit of the log's topics, less 64 KiB, for the next
// ten minutes. If its Kafka user may not describe the topics' settings, it halves its own limit until Kafka accepts the
// records.
//
// The processor discards the value of a record that is larger than both 16 MiB and the largest command plus 1 MiB. It
// then cannot verify the record's signature, so a sender with a service key gets no reply.
package processor
