// Package reactors is the engine that runs reactors. Applications use package reactor instead.
//
// A reactor is a consumer group on events topics that produces commands and commits its offsets in the same Kafka
// transaction.
//
// A transaction commits the offsets of all polled records (see package txn). So a reactor polls one batch, produces the
// commands, ends the transaction, and only then polls again. If ending a transaction fails, its outcome is unknown. The
// session is then closed, and a new session starts from the committed offsets. This may send a command twice, which
// does no harm: the command's ID is derived from the event, and the processor returns the first outcome for a repeated
// command. A batch that causes no commands needs no transaction (skip.go).
//
// # Dead-lettered events
//
// If an event cannot be decoded, or the reaction returns an error or panics, the event and all later events of its
// stream are dead-lettered. For each of these events, the reactor writes a pointer, which is a record with the event's
// offset. The pointer goes to the aggregate type's dead-letter topic, into the partition with the same number as the
// event's partition. It is part of the transaction that commits the offset past the event (deadletters.go, pointer.go).
// When a partition is assigned, its dead letters are restored from that topic, as soon as no former owner can commit
// any more (restore.go).
//
// To retry or drop dead letters, operators write requests, which are called marks, to the same topic, outside
// transactions (operator.go). Between batches, the partition's owner reads the marks, reads the events of the marked
// streams again, and reacts to them in order. Pointers, marks and commands change in one transaction (drain.go). That
// transaction has no new offset to commit, so it commits the old offset again. That commit makes the transaction fail
// if the member is no longer in the group (txn.Transaction.Recommit).
//
// # Dead-lettered commands
//
// A command can fail for a reason other than a rejection by its aggregate: during a rolling update, its type may not
// be registered in the processor yet. The processor then writes the command to the dead-letter topic of the command's
// aggregate type. The reactor derives the command from its event again, with the same ID and a new signature
// (resend.go). Later commands do not wait for a dead-lettered command.
//
// Reading old events again must not cause commands by accident. So a reactor without a committed offset fails to start
// unless Config.From or Config.First is set.
package reactors
