// Package pgstore is the engine that stores read models in PostgreSQL; programs use package postgres. Its sink commits
// the changes of a batch, the parked events and the checkpoint in one SQL transaction, so that every event counts
// exactly once.
//
// Each version of a read model (package rebuild) has its own schema, such as cqrsflow_orders_v1, which is created by
// the model's migrations. Readers use views in the schema <prefix>_views, which show the active version. A switch
// replaces the views in the same transaction in which it has checked that the new version has caught up.
//
// A transaction begins by comparing and setting the checkpoint. The lock on its row also serializes two processes
// that both consider themselves the owner of a partition. Retries of parked events do not move the checkpoint. For
// them, the transaction checks that all their pointers still exist. If an operator drops an event, its pointer moves
// to the table dropped and allows its stream one gap.
//
// Each batch holds a shared lock on its version; a switch and a drop take it exclusively. A batch that does not get
// the lock is retried from the beginning, so that it does not occupy a connection while it waits.
//
// At everyday load, a batch has a few events, and a transaction costs more than its rows. So the small batches of all
// read models share one, which is sent in one round trip (shared.go).
package pgstore
