// Package backup puts the events of a running system into files, and brings them back into another (docs/backup.md,
// docs/adr/0041).
//
// # Backup
//
// [Take] adds an increment to a folder. Each is a consistent cut: it has no effect without its cause, and lists the
// reactions that were still owed. The order of its steps makes it so, without a pause and without a common clock:
//
//  1. Note which commands the processors have decided.
//  2. Copy the events up to the ends of all partitions. T is the latest recorded time among them.
//  3. Copy further events up to T, in rounds, until a round finds none. A cause is recorded before its effect and
//     committed before it, so the causes of all that is copied are copied now (cut.go).
//  4. Ask what each reactor has not done for these events: those that it has not read or has parked, and its commands
//     that were not decided within the cut (reactors.Reactor.Owed). Note how far the subscribers are (consumers.go).
//
// # Restore
//
// A backup is first checked as by [Verify]: its manifests (validate.go), its checksums and its lines (verify.go,
// sequence.go).
//
// A [Restorer] then reads its source twice, as one sequence of commands in the order of their recorded times
// (merge.go). The first time it only checks them, and adds up a checksum for each new partition (place.go). The second
// time it writes them, in Kafka transactions that also have its progress (write.go). What was owed becomes dead letters
// that are due, so the reactors derive and sign the commands themselves. Then it reads the topics back, compares the
// checksums, and sets the consumers' offsets (finish.go). Until then, no role starts.
//
// The events of another store take the same way, once they are checked and sorted (foreign.go). Their recorded times
// are raised where these would not keep the order of the source (foreign_order.go).
package backup
