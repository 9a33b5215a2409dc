// Package reactor defines reactors, also known as process managers or sagas: pure functions that turn events into
// commands. A [Spec] has one function for each event type ([Handle]). Pass the Spec to [Part].
//
// The commands are produced in the Kafka transaction that commits the reactor's offset, and their IDs are derived from
// the event, so each command is executed exactly once. If the function panics, the event goes to the dead-letter queue
// (`cqrsflow jobs`). The same applies to a command that is refused. If its aggregate has rejected it, only an operator
// retries or drops it.
package reactor
