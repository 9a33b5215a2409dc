package server

import (
	"github.com/cqrsflow/cqrsflow/consumers/internal/versioncheck"
)

type (
	// VersionChecker finds the version numbers that a release must raise.
	VersionChecker = versioncheck.Checker
	// VersionCheck is the result of a VersionChecker.
	VersionCheck = versioncheck.Result
	// VersionDifference is a reason to refuse a release.
	VersionDifference = versioncheck.Difference
)

// VersionChecker returns a checker for the verifier's servers that has the search indexes among the definitions.
// isPaused reports whether a consumer is paused.
func (v Verifier) VersionChecker(definitions []Definition, isPaused func(name string) bool) VersionChecker {
	checker := VersionChecker{Store: v.Store, Runner: v.runnerConfig()}
	for _, d := range definitions {
		if d.IsIndex() && !d.Off {
			index := versioncheck.Index{Projection: d.Projection, Documents: d.Documents}
			index.IsPaused = isPaused(d.Model.Name())
			checker.Indexes = append(checker.Indexes, index)
		}
	}

	return checker
}
