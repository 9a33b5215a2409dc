// Package audit compares the events in the log with their outcomes, and with their copies in the history and in a
// backup, and the commands with their outcomes. It implements `cqrsflow verify`, except for the comparison of read
// models (postgres.Store.Verify).
//
// All sources of a partition are in the order of its commands, so one pass merges them. The system may keep running:
//
//  1. Open the backup, and a snapshot of the history. The log has everything that they have.
//  2. Read the partition's end offsets. Only the records before them are checked.
//  3. Wait until their transactions have ended, and until a torn one has been repaired.
//  4. Read up to the end offsets at that time, so that each checked event finds its outcome, and the reverse.
//
// # Checks
//
//   - The log: the versions of each stream have no gap and no duplicate. No consumer has read further than the log
//     reaches.
//   - Outcomes: each accepted command has exactly the events that its outcome lists. Each event has its outcome, and no
//     command has two. Outcomes that have expired, or are older than a restore or a recovery, are not checked.
//   - The history has the same events as the log, up to its checkpoint.
//   - A backup has intact files, and the same events as the log, up to its end. Its key file is not checked.
//   - The events that an earlier run has seen are unchanged.
//
// The subcommand also compares each list and projection with a rebuild in a temporary schema. In a search index, each
// row must have a document of the right version, and there must be no others. In a custom index of states, each
// document must equal the function of its rows. It waits up to a minute for an index that is being rebuilt, and leaves
// out the indexes of a system that no longer uses Elasticsearch. It lists up to 1,000 differences of each source and 20
// of each read model, and counts the others.
//
// # Commands
//
// The processor gives every committed record of a commands topic one outcome, in the order of the offsets, also if the
// record is malformed or a repetition. So a second merge finds the lost commands (commands_scan.go). It reads the
// offset of the processors' group before step 2, so the outcomes of all commands below that offset are within the ends.
// A command is not lost if
//
//   - it is a filler of a restore, or precedes a loss in the commands topic, whose offsets were then used again;
//   - it precedes all remaining outcomes, and its own may have expired or may have been lost;
//   - another command with its stream and its ID has an outcome, or events (commands_repeated.go); or
//   - an operator has acknowledged it (acknowledge.go).
//
// # Digests
//
// A digest is the SHA-256 hash of the committed records before the offset end in a partition of an events topic. Each
// record contributes its offset (8 bytes), its key, its value, the number of its headers (4 bytes), and the key and the
// value of each header. Each key and each value follows its length (4 bytes). Numbers are big endian.
package audit
