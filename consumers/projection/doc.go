// Package projection defines custom projections, which apply events to a read model in PostgreSQL. A [Spec] has SQL
// migrations, and either a function for each event type that queues statements ([On]), or one Go function that applies
// a whole [Batch]. Pass the Spec to [Part], and test it with package projectiontest.
//
// The statements are committed together with the consumer's checkpoint, so every event counts exactly once. Readers use
// views in the schema <prefix>_views. When the SchemaVersion is raised, a new version is built from the log next to the
// old one, and the views switch to it without downtime. An event that cannot be applied goes to the dead-letter queue
// (`cqrsflow jobs`), and blocks only its own stream.
package projection
