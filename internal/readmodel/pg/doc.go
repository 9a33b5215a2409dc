// Package pg has what all users of PostgreSQL share: connections (database.go), the names of schemas (names.go),
// migrations (migrate.go), COPY (copy.go), and the classification of errors (errors.go).
//
// It restricts a system (an installation of cqrsflow) to its own schemas in a database. The database may also contain
// unrelated tables and other systems. The name of every schema begins with the system's prefix, and its comment
// contains a mark of ownership (see Names.Mark). An object without that mark is never used, replaced or dropped,
// because a name does not prove who owns something. Before a schema or a view is dropped, the catalog is asked what
// depends on it: privileges and dependent views survive, or the change is refused.
//
// Statements name their schemas. They do not rely on the connection's search_path, which the database's owner controls.
//
// # No state in sessions
//
// Behind a pooler such as PgBouncer, each transaction may run in another session, which other clients use, too. So
// settings and locks last for one transaction. A long lock is held by a transaction on its own connection, and other
// processes poll for it, so that they do not use up the pool.
//
// Only optimizations and migrations use a session if there is one ([Pooled]): prepared statements, shared transactions
// and notifications. Without them, everybody would pay for the pooler of some. A pooler is recognized by the process ID
// at the login, so no setting can be forgotten.
//
// Behind a pooler, the role api polls every 10 ms while a caller waits, unless postgres.direct_url gives it a
// connection for notifications. That connection may go through a proxy that passes notifications on.
package pg
