// Package accountdb keeps users, their sessions and the sources of their logins as rows in PostgreSQL, and lets the
// deciders of accounts/internal/domain decide about them. One command is one transaction on one row: lock it, read the
// clock, decide, store. Nothing else may happen inside, above all no hashing of passwords.
//
// Other tables are written in the same transactions: audit has who changed what, and outbox the changes that Kafka does
// not know yet.
//
// All reads are from the primary server, and nothing is cached, so a change counts from the next request on.
package accountdb
