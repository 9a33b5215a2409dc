// Package postgres defines read models in PostgreSQL: tables that are projected from events. A [Spec] has SQL
// migrations, and for each type of event a function that queues statements ([On]); pass it to cqrsflow.ReadModel.
// Package postgrestest tests it.
//
// The statements are committed together with the consumer's offset, so every event counts exactly once. Readers use
// views in the schema <prefix>_views. When the SchemaVersion is raised, a new version is rebuilt from the log beside
// the old one, and the views switch to it without downtime. An event that cannot be applied goes to the dead-letter
// queue (`cqrsflow dead-letters`), and holds up only its own stream.
package postgres
