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
package versioncheck
