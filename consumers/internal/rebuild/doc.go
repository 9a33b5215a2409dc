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
package rebuild
