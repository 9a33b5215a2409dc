// Package reactor defines reactors, also known as process managers or sagas: pure functions that turn events into
// commands. A [Spec] has one for each type of event ([On]); pass it to cqrsflow.Reactor.
//
// The commands are produced in the Kafka transaction that commits the reactor's offset, with IDs that are derived from
// the event, so each is carried out exactly once. An event on which the function panics goes to the dead-letter queue
// (`cqrsflow dead-letters`), and so does a command that fails for another reason than its aggregate's rejection.
package reactor
