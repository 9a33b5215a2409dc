// Package rebuild builds a new version of a projection's read model next to the version that readers use, and switches
// readers to the new version when it has caught up.
//
// The store assigns each version a unique number. A version also has a schema version, which the code defines and which
// identifies the layout of its tables or documents. The same code can therefore build another version with the same
// schema version, for example after its tables were damaged, or after the log was recovered from a loss of records.
// Code with a new schema version builds a new version. A version is first building, then active, and then retired.
//
// The request for a new version is recorded in the store (Store.Begin), and repeating the request has no effect. Every
// process that runs projections has a Driver for each projection. The driver polls the store, starts a runner for each
// version that its code can update, and tries to switch. Any process may end at any time, including the process that
// requested the version.
//
// Before a deployment, [Build] fills the versions of the new release while the previous release keeps running. It does
// not switch, so the new processes find versions that they can switch to at once. The same happens before a rollback.
// A process never takes back such a decision (see [NeedsRequest]).
//
// During a switch, writes to the old version are blocked while the two versions are compared. Readers therefore never
// see older data than they have seen before.
//
// # Why versions are built before a deployment
//
// An old process stops at an event that it cannot read. A new process is not ready until its read models are active.
// And Kubernetes keeps old pods until new pods are ready. Without [Build], the old pods would therefore stand still
// with their partitions for as long as the rebuild takes, and a rollback would never end.
//
//   - `cqrsflow migrate` retires the unfinished version of another release instead of dropping it, because the retired
//     version tells the processes of that release to wait.
//   - A new index need only get as far as its active lists, because an old process may be holding them up.
//   - A read model that returns to the program stays withdrawn until it has caught up, because it has missed erasures.
//   - A rollback to a version with new dead letters fails, like an upgrade, because a dead letter can hold back an
//     erasure.
//   - `projection diff` advances the built version to a snapshot of the active one. A temporary version, as in
//     `verify`, would read the whole log again, and would not show the rows that are about to be deployed.
//
// Readers could instead follow the highest version that any process updates. But that choice flaps while processes
// restart, and can leave readers on a version that nothing updates.
package rebuild
