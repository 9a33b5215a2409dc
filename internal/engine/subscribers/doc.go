// Package subscribers is the sink with which package runner calls subscribers. Applications use package subscriber.
//
// Without RetryFor, a session calls the handlers for a batch, and then stores the checkpoint (direct.go). A failing
// event holds up its partition.
//
// With RetryFor, a session stores the events of a batch as waiting events, in the transaction of the checkpoint
// (queued.go). The partition's dispatcher calls the handlers for those that are due, and deletes them afterwards
// (dispatcher.go). So no call holds up the partition. pgstore/waiting.go has the invariants, pgstore/keys.go the rules
// for failing keys, and docs/adr/0065 and 0081 the reasons.
//
// Both call the handlers in the same way (handler.go). effects.go and resume.go serve backup, restore and erasure.
package subscribers
