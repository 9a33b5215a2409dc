// Package producer sends commands to cqrsflow through Kafka and receives their outcomes.
//
// A [Publisher] manages the Kafka connections. A [Client] wraps a Publisher and uses the Go
// types of one aggregate. Most programs create one Publisher, and one Client for each aggregate type. Inside a cqrsflow
// application, use cqrsflow.Client instead, which needs no Publisher.
//
// A program that only sends commands does not link the command processor or any database driver.
//
// # Results and retries
//
// [Client.Do] has three kinds of results:
//
//   - The error is nil: the command was accepted.
//   - The error is an [*event.Rejection]: the command was refused. Its code comes from the aggregate's handler, or
//     is one of this package's constants, such as [CodeVersionConflict].
//   - Any other error means that no decision was received. After [event.ErrUnavailable], this attempt has had no
//     effect. After [event.ErrOutcomeUnknown], it may have had one.
//
// It is safe to send a command again with the same ID (see [WithID]). The processor recognizes the repetition, and does
// not append the events again.
//
// See https://github.com/cqrsflow/cqrsflow/blob/main/docs/format/records.md for the format of the Kafka records.
package producer
