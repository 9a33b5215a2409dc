// Package backup copies the events of a running system to files, and restores them into another system
// (docs/guides/backup.md).
//
// # Terms
//
//   - An increment is the data that one call of [Take] adds to a backup. Its manifest lists its files.
//   - A cut is the point in each partition up to which an increment contains the events.
//   - A log is the set of topics of one aggregate type or boundary.
//   - The source is the input of a restore. A former log or partition belongs to the system that was backed up.
//   - A placed event is an event in its restored form, with its new tenant, boundary and partition.
//   - A shared stream is a stream that belongs to no tenant.
//
// # Backup
//
// [Take] adds an increment to a folder. Each increment is a consistent cut: if it contains the event of a reaction (an
// effect), it also contains the event that the reactor reacted to (the cause). The increment also lists the reactions
// that were still pending. The order of the steps guarantees consistency, without pausing the system and without a
// common clock:
//
//  1. Save the state of features (features.go) and the progress of the consumers that are not transactional
//     (consumers.go). The commands that they count as done are therefore in the cut. Then record which commands the
//     processors have decided.
//  2. Copy the events up to the ends of all partitions. T is the latest recorded time among these events.
//  3. Copy further events up to T, and repeat until an iteration finds no more. A cause is recorded and committed
//     before its effect, so the causes of all copied events have now been copied too (cut.go).
//  4. Record the pending work of each transactional consumer for these events, such as the commands of a reactor that
//     were not decided within the cut (consumerinfo.Effects). Then copy the new operations (operations.go).
//  5. If the application has personal data, replace the key file (keys.go). Warn if pending work needs keys that the
//     file omits (withheld.go).
//
// A cut at a time up to which all partitions are complete would need a heartbeat from each processor, and a stalled one
// would stop all backups.
//
// [TakeFinal] closes the commands topics before these steps (final.go), because Kafka would otherwise acknowledge
// commands that nobody decides. [SaveAccounts] replaces the file of the user accounts after them, and a restore merges
// that file after the events (accounts.go).
//
// # Restore
//
// A restore first checks the backup as [Verify] does: its manifests (validate.go), its checksums and its lines
// (verify.go, sequence.go).
//
// A [Restorer] then reads its source twice, as one sequence of commands in the order of their recorded times
// (merge.go). The first pass only checks the commands and computes a checksum for each new partition (place.go). The
// second pass writes them, in Kafka transactions that also contain the progress of the restore (write.go). Each
// consumer restores its own pending work as jobs, which survive a change of the partitions (resume.go). Finally, the
// Restorer reads the topics back, compares the checksums, and sets the consumers' offsets (finish.go). No role starts
// before the restore is complete.
//
// The operations are written before the events, with their IDs and in their order (operations.go).
//
// With personal data, a further pass checks the keys before anything is written. The key file is imported before the
// events, and personal fields that are clear text in the source are encrypted for each transaction (keys.go).
//
// Events that are imported from another store ("foreign" events) take the same path after they are checked and sorted
// (foreign.go). Their recorded times are raised where that is needed to keep the source's order (foreign_order.go).
//
// What has to be remembered for each stream is in a spill.Map, so that memory does not grow with the log.
//
// # Recovery
//
// [Recover] prepares a stopped system to continue after its log has lost data, and [RecoverCopy] to continue on a copy
// of the log. A recovery is recorded as an operation, so its context needs an author (jobs.WithAuthor).
package backup
