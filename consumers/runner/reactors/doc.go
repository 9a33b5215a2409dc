// Package reactors is the engine that runs reactors; programs use package reactor.
//
// A reactor is a consumer group on events topics that produces commands
// and commits its offsets in the same Kafka transaction.
//
// A transaction commits the offsets of everything that was polled. So a reactor polls one batch, produces the
// commands, checks every record's result, ends the transaction, and only then polls again. If ending a transaction
// fails, its outcome is unknown. The session is then closed, and a new one starts from the committed offsets. This
// may send a command twice, which does no harm: its ID is derived from the event, and the processor answers a
// repeated command as it did the first time. A batch without a wanted event needs no transaction (skip.go).
//
// # Parked events
//
// If an event cannot be decoded, or the reaction returns an error or panics, the event and all later ones of its
// stream are parked. Pointers to them are written to the parked topic of the aggregate type, to the partition with
// the same number, in the transaction that commits the offset past the event (deadletters.go, pointer.go). The parked
// events of a partition are restored from that topic's partition when the partition is assigned, behind the same
// barrier as the processor's restore (restore.go).
//
// Operators write marks beside the pointers, outside transactions (operator.go). Between batches, the partition's
// owner looks for them, reads the events of the marked streams again, and reacts to them in order. Pointers, marks
// and commands change in one transaction (drain.go). It has no new offset to commit, so it commits the old one again.
// This fences a member that is no longer in the group (fence.go).
//
// # Parked commands
//
// A command can fail for another reason than its aggregate's rejection: during a rolling update, the processor may not
// know its type yet. The processor then parks it, in the parked topic of the command's aggregate type. The reactor
// derives it from its event again, with the same ID and a new signature (resend.go). Later commands do not wait for it.
//
// Replays must not cause commands. So a reactor without a committed offset refuses to start unless Config.From or
// Config.First is set.
package reactors
