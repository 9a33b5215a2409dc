// Package postgres is the engine that stores read models in PostgreSQL. Applications use package projection instead.
// The sink commits the changes of a batch, the dead letters and the checkpoint in one SQL transaction, so that every
// event counts exactly once.
//
// Each version of a read model (package rebuild) has its own schema, such as cqrsflow_orders_v1, which is created by
// the model's migrations. Readers use views in the schema <prefix>_views, which show the active version. A switch
// replaces the views in the same transaction in which it has checked that the new version has caught up.
//
// A transaction begins by comparing and setting the checkpoint. The lock on the checkpoint's row also serializes two
// processes that both consider themselves the owner of a partition. A retry of dead letters does not move the
// checkpoint, so its transaction checks instead that all its dead letters still exist. If an operator drops a dead
// letter, its row moves to the "dropped" table. That row permits one gap in the versions of the event's stream. It
// stays afterwards, because the receipt of an erasure must know whether a Forgotten event was ever dropped.
//
// Each batch holds a shared lock on its version. A switch and a drop take that lock exclusively. A batch that does not
// get the lock is retried from the beginning, so that it does not occupy a connection while it waits.
//
// Under normal load, a batch has few events, and a transaction costs more than its rows. So the small batches of all
// read models share one transaction, which is sent in one round trip (shared.go).
//
// Read-your-writes: a command without events, such as a rejected one, gets the position of the last command with events
// in its partition. If that command is a dead letter, lists and custom queries with this position get 503, too. Queries
// of other streams or other tenants do not.
package postgres
