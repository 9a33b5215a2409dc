// Package history stores every event and every outcome as a row in PostgreSQL, for reading streams and the outcomes
// of commands.
//
// It is an engine of cqrsflow: programs do not import it, and its API is not promised.
//
// Rows are appended with COPY in the transaction that moves the checkpoint. A redelivered batch does not match the
// checkpoint, and appends nothing. Bodies are stored as they are in the log, without decoding them, so events of
// unknown types are stored as well. The outcome of a command that appended events is not stored but derived from them,
// which halves the rows, and keeps it when the topic of outcomes has expired.
//
// The events and the outcomes of a partition have separate checkpoints. A caller that wants to read its own writes
// waits for that of the events.
package history
