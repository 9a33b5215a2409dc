// Package engine turns the records of a foreign topic into commands (docs/guides/external-topics.md#read-a-topic).
//
// # Steps
//
// One process at a time has the lease of an inbound topic (engine.go). It runs a session (session.go) with two loops.
//
// The intake first compares the stored progress with its copy in a consumer group, with the recoveries of the log, and
// with the topic (open.go, inspect.go). If they disagree, it waits for an operator (seek.go, ADR 7).
//
// The intake (intake.go) then repeats these steps:
//
//  1. Read records, as one sequence over all partitions (package merge).
//  2. Add them to the window, which contains the records that have been read but not committed. Each record gets a
//     goroutine, which waits for the previous record of its key, and then attempts the record (attempt.go): it calls
//     the handler, sends the command and waits for the outcome. A record is not attempted if its key has waiting
//     records, or if the previous record has failed. A record whose attempts stay undecided is postponed (outage.go).
//  3. Commit the finished records at the front of the window: one SQL transaction stores the offsets, and a job for
//     each record that is not done.
//
// Only the intake changes the window. The dispatcher (jobs.go) attempts the first waiting record of each key that is
// due. In both loops, a handler that never returns is left behind.
//
// # Invariants
//
//   - A record is attempted only after all earlier records of its key are done, or are stored as dead letters. The
//     processor remembers only accepted commands, so a failure that is not stored could turn into a success after a
//     crash, and follow the effects of later records.
//   - Every attempt at a record has the same command ID, so an attempt that is repeated after a crash, or by a former
//     owner, has no second effect.
//   - The consumer group is never newer than the store, unless PostgreSQL has lost data. Neither loop attempts a record
//     before the session has checked that.
//   - An unavailable server never makes a record a dead letter.
//   - Memory is bounded by the window and by the attempts in progress, however many records wait.
//
// # Reasons
//
// The topic's owner can add partitions at any time, which moves most keys. So the partitions are always merged by
// timestamp, and their growth needs no detection. In exchange, one process reads the whole topic, a partition without a
// leader stalls it, and the order across partitions depends on the clocks of the producers.
//
// Command IDs are derived from the records, so the processor's store replaces an inbox table. A dead letter does not
// block its key, because foreign garbage is rarely repaired. A record that must block can wait instead.
//
// After a crash, a seek to the committed position can repeat the records of about the last second, which are recognized
// as duplicates.
package engine
