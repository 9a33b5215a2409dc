// Package accountdb stores users, their sessions and the sources (network addresses) of their logins as rows in
// PostgreSQL, and runs the deciders of auth/accounts/internal/domain on these rows. Each command is one transaction on
// one row: lock the row, read the clock, decide, and store the result. Nothing else may run inside the transaction,
// especially not password hashing.
//
// The same transaction writes three other tables. The table audit records each change and its actor. The table outbox
// holds the changes that have not been published to Kafka yet, and the table notices those that have not been mailed to
// their users yet.
//
// Accounts are not in the log, because they would need many topics, encrypted events, and rules for read models that
// lag, although nobody reads the history of a session. Kafka gets only the IDs and the roles of users. The row is the
// source of truth, so its transactions commit synchronously, in `dev`, too.
//
// All reads go to the primary server and nothing is cached, so a change takes effect with the next request. A cache
// with notifications about revocations would let a revoked session work until the notification arrives. Concurrent
// requests do not share a statement either, because one broken connection would then delay all of them.
package accountdb
