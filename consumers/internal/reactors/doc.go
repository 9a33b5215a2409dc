// Package reactors is the engine that runs reactors and outbound topics. Applications use the packages reactor and
// outbound instead.
//
// A reactor is a consumer group on events topics that produces records and commits its offsets in the same Kafka
// transaction. Its target (target.go) determines the records: commands (commands.go), or public records in a topic that
// cqrsflow does not own (outbound.go).
//
// A transaction commits the offsets of all polled records (see package txn). So a reactor polls one batch, produces the
// records, ends the transaction, and only then polls again. It also reads each transaction back, and finishes it if
// Kafka has torn it (torn.go). If the result stays unknown, the session is closed. The next session waits until the
// transaction has ended, and starts from the committed offsets. So the records for an event are committed exactly once,
// which outbound topics rely on. A batch that causes no records needs no transaction (skip.go).
//
// # Dead-lettered events
//
// If an event cannot be decoded, or the reaction returns an error or panics, the event and all later events of its
// stream are dead-lettered. For each of these events, the reactor writes a pointer, which is a record with the event's
// offset. The pointer goes to the aggregate type's dead-letter topic, into the partition with the same number as the
// event's partition. It is part of the transaction that commits the offset past the event (deadletters.go, pointer.go),
// which a pointer in PostgreSQL could not be. When a partition is assigned, its dead letters are restored from that
// topic, as soon as no former owner can commit any more (restore.go).
//
// To retry or drop dead letters, operators write requests (marks and drops) to the same topic, outside transactions
// (requests.go). They leave the pointers to the partition's owner, so a running retry cannot undo a drop. Between
// batches, the owner reads the requests, reads the remaining events of these streams again, and reacts to them in
// order. Pointers, marks and records change in one transaction (drain.go). That transaction has no new offset to
// commit, so it commits the old offset again. That commit makes the transaction fail if the member is no longer in the
// group (txn.Transaction.Recommit).
//
// If an outbound topic rejects a record, the whole transaction fails. The reactor finds the responsible events before
// it aborts the transaction, and dead-letters them when it polls them again (rejected.go).
//
// # Dead-lettered commands
//
// A command can be refused: its handler may reject it, or during a rolling update, the processor may not know its
// type yet. The processor then writes the command to the dead-letter topic of the command's aggregate type. For a
// retry, the reactor derives the command from its event again, with the same ID and a new signature
// (resend.go), because signing a stored body would let anyone who can publish act as the reactor. It may do that twice,
// which does no harm: the processor returns the first outcome for a repeated ID. The reactor refuses if the current
// code has another command in that place (others.go). Later commands do not wait for a dead-lettered command. Only an
// operator can send a command again that its handler has rejected, because somebody may have acted on the rejection, or
// one whose signature the processor could not verify. The dead letter of a rejected command has the code without the
// message, so it holds no personal data.
//
// # Jobs
//
// Operators see dead-lettered and dropped events and commands as jobs (jobs.go). A redo derives the commands of
// finished events again, and sends them like dead-lettered commands (redo.go).
//
// # Where a reactor starts
//
// Reading old events again must not cause commands or public records by accident. So a reactor records that it has
// run, and never uses Config.BeginAt a second time (state.go). If it loses its offsets, it waits until an operator sets
// new ones (seek.go), without stopping the process. A seek records the events that are read again. Their commands are
// marked (wire.Command.ReadAgain), and dead and dropped events and commands are left out (dropped.go).
//
// FORMAT.md specifies the records of the dead-letter topic.
package reactors
