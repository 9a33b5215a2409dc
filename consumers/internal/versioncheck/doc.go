// Package versioncheck refuses a program that computes something else from the same events than the stored data
// contains, but has the same version numbers. Functions cannot be compared, so it compares their results with all data
// that the program would continue to use:
//
//   - snapshots.go and rows.go find the stored states, which are the latest snapshot of each stream and the rows of
//     lists. stored.go folds their events, and compares the states, the views and the relations.
//   - rounds.go first has the running processors write their latest states, if no list has them.
//   - projections.go compares each custom projection with a replay, as `verify` does (postgres.Store.CompareRelease).
//   - indexes.go compares the documents of each custom index with the results of its function.
//
// # Invariants
//
//   - Each stored value is compared, or the [Result] says that it is not. Result.LeftOut has what no comparison can
//     decide, and Result.Unchecked what a repeated check could still compare.
//   - A difference counts only if the program gets the same result again (findings.go), so a clock refuses no release.
//   - Only data that is in use can refuse a release. A version that readers do not see, and a read model that only a
//     cancelled release has filled, are discarded instead (versions.go).
//   - Check changes no stored data. A replay has a temporary version, which is dropped afterwards.
//
// Equal results do not make two executables the same, because the old release goes on writing after the check. So the
// version numbers remain necessary.
package versioncheck
