// Package evolution keeps a program from misreading events that other releases of the program have recorded.
//
// A protobuf message contains field numbers, but neither names nor exact types. A program whose schema assigns a number
// differently therefore decodes old events without an error, and gets wrong values. To detect that, every release
// records its schemas in Kafka before it appends events (history.go), and every process compares its own schemas with
// the recorded ones before it starts (check.go). The comparison itself is pure (schema.go, compare.go), so
// that an application's tests can apply it to records in a file (next.go).
//
// That file keeps every release, because some mistakes show only against an older one, such as a reserved field number
// that is used again. After a merge, the lines of both branches count, which finds a version that both have used. The
// test is stricter than a start: it cannot see the log, so it assumes that every event type has been written, and it
// never checks a rollback. No flag forces an update, so a developer who wants to forget a release must delete or
// restore the file, which a reviewer sees.
//
// Checksums cannot replace the version numbers, because a Go function has no checksum, and checksums do not tell an
// upgrade from a rollback.
//
// ADR 43 explains the rules, and FORMAT.md describes the records.
package evolution
