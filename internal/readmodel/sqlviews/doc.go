// Package sqlviews makes PostgreSQL decide which rows the statements of a custom query see, whatever their text says.
//
// The views in <prefix>_views are the plain views. Each has a guard: a condition that raises an error if the
// transaction is a custom query that may not read all rows of the view. Other sessions, such as those of BI tools, pass
// it.
//
// A caller who may see only some rows of a read model gets a filter: a schema with copies of the plain views, which
// have the caller's scope as their condition, and pass the guard. The schema comes first in the search path. So a
// statement either reads a filtered view, or reaches a plain view and fails.
//
// A filter is created when a query first needs it, and is named after its conditions. Only the user's ID is a setting,
// so all users with the same kind of scope share a filter, and PostgreSQL plans with exactly the conditions that apply.
// Two releases with different conditions use different filters.
//
// Invariant: if the plain views of a read model have their guards, its filters show the same version. Guard maintains
// this by dropping the filters whenever it adds a guard.
//
// Release 0.2.0 replaces views without knowing either. So a restricted transaction also requires a seal, which is
// created after the guards have been checked, and which a trigger drops when any release switches, empties or
// withdraws the read model.
package sqlviews
