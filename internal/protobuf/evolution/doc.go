// Package evolution keeps a program from misreading events that other releases of the program have recorded.
//
// A protobuf message contains field numbers, but neither names nor exact types. A program whose schema assigns a number
// differently therefore decodes old events without an error, and gets wrong values. To detect that, every release
// records its schemas in Kafka before it appends events (history.go), and every process compares its own schemas with
// the recorded ones before it starts (check.go). The comparison itself is pure (schema.go, compare.go), so
// that an application's tests can apply it to records in a file (next.go).
//
// docs/adr/0043 explains the rules, and FORMAT.md describes the records.
package evolution
