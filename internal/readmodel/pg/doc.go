// Package pg has what all users of PostgreSQL share: connections (database.go), the names of schemas (names.go),
// migrations (migrate.go), COPY (copy.go), and the classification of errors (errors.go).
//
// It restricts a system (an installation of cqrsflow) to its own schemas in a database. The database may also contain
// unrelated tables and other systems. The name of every schema begins with the system's prefix, and its comment
// contains a mark of ownership (see Names.Mark). An object without that mark is never used, replaced or dropped (ADR
// 34).
//
// Statements name their schemas. They do not rely on the connection's search_path, which the database's owner controls.
package pg
