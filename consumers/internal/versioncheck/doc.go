// Package versioncheck refuses a program that computes something else from the same events than the stored data
// contains, but has the same version numbers. Functions cannot be compared, so it compares their results:
//
//   - rows.go folds streams from the history, and compares their states, views and relations with the rows of lists.
//   - snapshots.go folds streams from Kafka, and compares their states with the snapshots. It needs no PostgreSQL.
//   - digests.go passes a sample of events to the program, and compares digests of the results with those that the
//     previous release has recorded (record.go). This is the only check of custom projections and indexes, because
//     their live rows can rightly differ from a rebuild, for example after a dropped event.
//
// A false refusal would block a deployment. So everything that can differ for another reason is left out, and a
// difference counts only if the program gets the same result each time (repeat.go).
//
// The check changes nothing, so any number of processes can run it at the same time.
//
// # Coverage
//
// The subcommand migrate takes up to two minutes for the check. The first start of a new executable takes up to five
// seconds for it, which covers less of a large system. An executable that has served before always starts, so the check
// never prevents a restart or a rollback. A release whose check cannot run starts, too. The log says what was compared,
// and what was left out.
//
// The folded streams cover all event types. The sample has the first and the latest events of each type, and the role
// project keeps it up to date. Projections handle it on temporary tables, in a transaction that is rolled back. The
// check leaves out:
//
//   - Streams that are erased or deleted, that have dead letters or dropped events, or that have events of a later
//     release.
//   - Values that differ between two runs, such as now(), and columns that contain the current date.
//   - A projection that reads tables other than its own, or that has a new migration which changes existing rows.
//   - Streams with more than 200,000 events, and in the sample, events after a stream's 2,000th.
package versioncheck
