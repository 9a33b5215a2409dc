package server

import (
	"context"

	"github.com/cqrsflow/cqrsflow/consumers/internal/versioncheck"
)

type (
	// VersionedProgram contains the parts of an application that have version numbers.
	VersionedProgram = versioncheck.Program
	// VersionChecker finds the version numbers that a release must raise.
	VersionChecker = versioncheck.Checker
	// DigestRecorder records what a VersionChecker of the next release needs.
	DigestRecorder = versioncheck.Recorder
)

// ForgetDigests deletes what all DigestRecorders have recorded.
func ForgetDigests(ctx context.Context, store *Store) error {
	return versioncheck.Forget(ctx, store.Pool())
}
