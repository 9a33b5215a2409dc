// Package logtail checks that the topics of a log's partition end with the same transaction, and finds the records that
// finish that transaction if Kafka has torn it (ADR 94).
//
// # Invariants
//
// The processor ensures two invariants:
//
//  1. A transaction is committed only after the previous one has been read back. So only the last transaction can be
//     torn, and its aborted records follow the last committed record of their topic.
//  2. An aborted transaction is the last one of its producer's epoch.
//
// # The rule
//
// A transaction that is committed anywhere is finished everywhere. A [Witness] shows that a producer has committed the
// decision of a command. If that producer also has aborted records that begin at or before that command, they belong to
// the same transaction, by invariant 2. The records of an ordinary abort begin after all its producer's witnesses.
//
// A repair contains all missing records, and can be torn itself. The same rule then finishes the repair.
//
// Finally, the events must be exactly those that the outcomes list. Otherwise the log has lost data.
package logtail
