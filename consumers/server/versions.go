package server

import (
	"github.com/cqrsflow/cqrsflow/consumers/internal/versioncheck"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

type (
	// VersionChecker finds the version numbers that a release must raise.
	VersionChecker = versioncheck.Checker
	// VersionCheck is the result of a VersionChecker.
	VersionCheck = versioncheck.Result
)

// VersionChecker returns a checker for the verifier's servers that has the search indexes among the definitions.
func (v Verifier) VersionChecker(definitions []Definition, pauses map[string]operator.Pause) VersionChecker {
	checker := VersionChecker{Store: v.Store, Runner: v.runnerConfig()}
	checker.Runner.QueueBytes = 1 << 20 // Several replays share the memory with the other comparisons.
	for _, d := range definitions {
		if d.IsIndex() && !d.Off {
			index := versioncheck.Index{Projection: d.Projection, Documents: d.Documents}
			_, index.IsPaused = pauses[d.Model.Name()]
			checker.Indexes = append(checker.Indexes, index)
		}
	}

	return checker
}
