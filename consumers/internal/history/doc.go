// Package history stores every event and every outcome as a row in PostgreSQL, for reading streams and the outcomes
// of commands.
//
// Rows are appended with COPY in the transaction that moves the checkpoint. A redelivered batch does not match the
// checkpoint, and appends nothing. Bodies are stored as they are in the log, without decoding them, so events of
// unknown types are stored as well. The outcome of a command that appended events is not stored, but derived from its
// events. This halves the number of rows, and preserves the outcome after it has expired from its topic. The other
// outcomes have an age limit (see [DeleteExpired]).
//
// The events and the outcomes of a partition have separate checkpoints. A caller that wants to read its own writes
// waits for the checkpoint of the events.
package history
