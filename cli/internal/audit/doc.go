// Package audit compares the events in the log with their outcomes, and with their copies in the history and in a
// backup. It implements `cqrsflow verify`, except for the comparison of read models (postgres.Store.Verify).
//
// All sources of a partition are in the order of its commands, so one pass merges them. The system may keep running:
//
//  1. Open the backup, and a snapshot of the history. The log has everything that they have.
//  2. Read the partition's end offsets. Only the records before them are checked.
//  3. Wait until their transactions have ended, and until a torn one has been repaired.
//  4. Read up to the end offsets at that time, so that each checked event finds its outcome, and the reverse.
package audit
