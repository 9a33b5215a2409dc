package rebuild

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// Version is one build of a read model.
type Version struct {
	// Number identifies the version within its projection. The first version has the number 1.
	Number int
	// SchemaVersion is the schema version of the code that fills it.
	SchemaVersion int
	State         operator.VersionState
	// Began is when the version was requested. Switched is when it became active, or zero if it has not.
	Began, Switched time.Time
	// IsFilled is true for an active version that has caught up with the log at least once.
	IsFilled bool
	// IsWithdrawn is true for the active version of a read model that was removed from the program. It has missed
	// events, which can include erasures. So it is not filled, and its views fail until MarkFilled restores them.
	IsWithdrawn bool
	// StorageID identifies the version's tables or indexes. It changes when they are recreated, and is empty if any is
	// missing.
	StorageID string
}

// Of returns the first version in a state, and false if there is none. Only the state Retired can have several
// versions.
func Of(versions []Version, s operator.VersionState) (Version, bool) {
	for _, v := range versions {
		if v.State == s {
			return v, true
		}
	}

	return Version{}, false
}

// NeedsRequest reports whether a process with a schema version requests a new version by itself. That is the case only
// if its release is later than those of the active version and of the version that is being built, and has never had a
// version that still exists.
//
// A retired version shows that somebody has decided against the release, as in a rollback. If a process of that release
// requested another version, it would undo the decision. Only Store.Claim and the requests of operators can do that.
func NeedsRequest(versions []Version, schemaVersion int) bool {
	return !slices.ContainsFunc(versions, func(v Version) bool {
		isUpdated := v.State == operator.VersionActive || v.State == operator.VersionBuilding
		return v.SchemaVersion == schemaVersion || (isUpdated && v.SchemaVersion > schemaVersion)
	})
}

// Checkpoint is how far a version has processed a partition, according to its store.
type Checkpoint struct {
	Aggregate string
	Source    readmodel.Source
	Partition int32
	// TopicID identifies the log to which Next refers, as in readmodel.Partition.
	TopicID [16]byte
	// Next is the offset to read next.
	Next int64
	// CommandOffset and Epochs are as in readmodel.Checkpoint.
	CommandOffset int64
	Epochs        int32
}

// ErrGone reports that the store has no record of versions. Either the record was deleted, or this is a different
// store.
var ErrGone = fmt.Errorf("%w: the versions of the read model are gone", event.ErrUnavailable)

// ErrActiveIsBehind reports that it is not known yet whether the dead letters of a new version are new, because the
// active version may fail at the same events.
var ErrActiveIsBehind = errors.New("the active version has not reached the events at which the new version has failed")

// Store stores the versions of one projection's read model. It is safe for concurrent use, also by several processes.
// Errors wrap event.ErrUnavailable if retrying may help.
type Store interface {
	// Restore creates the missing parts of the record of versions and of the active version's tables or indexes, which
	// are then filled from the log's start. It also requests a new version if NeedsRequest returns true. It may be
	// called at any time, also concurrently by several processes.
	Restore(ctx context.Context) error
	// Versions returns the versions, oldest first. The error wraps ErrGone if there is no record of them.
	Versions(ctx context.Context) ([]Version, error)
	// Begin requests a new version with this code's schema version, and drops the retired versions, except those
	// of later releases (see NeedsRequest). If a version is already being built, Begin returns that version and false.
	Begin(ctx context.Context) (v Version, began bool, err error)
	// Claim decides that this code's release is deployed next, whether it is later or earlier than that of the active
	// version. It ends the build of another release. Unless the active version has this code's schema version, it
	// continues a retired version with that schema version or requests a new one, and retries its new dead letters.
	Claim(ctx context.Context) error
	// Rollback requests a switch back to the version that the active version has replaced. That version is in the state
	// Building until it has caught up. The error wraps event.ErrNotFound if there is no such version. It wraps
	// event.ErrInvalid if the version's schema version differs from this code's, or if a new version is being built.
	Rollback(ctx context.Context) (version int, err error)
	// Cancel drops the version that is being built. During a rollback, it retires the version again instead. The error
	// wraps event.ErrNotFound if no version is being built.
	Cancel(ctx context.Context) (version int, err error)
	// Drop removes a retired version. The error wraps event.ErrNotFound if it does not exist, and event.ErrInvalid if
	// it is not retired.
	Drop(ctx context.Context, version int) error
	// Prepare creates a version's missing tables or indexes, and returns the sink that writes to them. The error wraps
	// event.ErrNotFound if the version has been dropped.
	Prepare(ctx context.Context, version int) (runner.Sink, error)
	// Index creates the missing objects that only the readers of a version need, such as indexes. Each process calls it
	// once all partitions have caught up with the log, so the objects may already exist.
	Index(ctx context.Context, version int) error
	// MarkFilled sets Version.IsFilled, if the version is active and has reached the targets. The check and the mark
	// are atomic, because another process may empty the version at any time.
	MarkFilled(ctx context.Context, version int, targets []runner.End) error
	// Checkpoints returns how far a version has processed its partitions.
	Checkpoints(ctx context.Context, version int) ([]Checkpoint, error)
	// CheckDeadLetters returns an error if the version that is being built has dead letters that the active version
	// lacks. The error wraps event.ErrUnavailable if all of them are about to be retried, and ErrActiveIsBehind if the
	// active version has reached none of the others.
	CheckDeadLetters(ctx context.Context) error
	// CheckViews returns the error that a switch to a prepared version would have because of somebody's database
	// objects. It changes nothing, but blocks readers for a moment.
	CheckViews(ctx context.Context, version int) error
	// Switch makes the version that is being built the active version if it has caught up, and reports whether it is
	// active now. ends returns the log's ends. Switch may be called concurrently by several processes. It fails
	// while the version has dead letters that the active version lacks.
	Switch(ctx context.Context, version int, ends Ends) (bool, error)
}

// External is a Store whose data is on another server than the record of its versions.
type External interface {
	Store
	// Maintain compares that server with the record, and corrects either. The driver calls it before each poll.
	Maintain(ctx context.Context) error
	// LimitEnds lowers the log's ends to the offsets that a version can reach at present. It need not get further
	// before it becomes active, because what holds it up may be a process that is replaced only after the switch.
	LimitEnds(ctx context.Context, version int, ends []runner.End) ([]runner.End, error)
}

// Ends returns where the partitions of a projection's topics begin and end.
type Ends func(context.Context) ([]runner.End, error)

// CheckDroppable returns nil if a version can be dropped, and otherwise the error that Store.Drop must return.
func CheckDroppable(versions []Version, projection string, version int) error {
	for _, v := range versions {
		switch {
		case v.Number != version:
			continue
		case v.State == operator.VersionActive:
			return fmt.Errorf("%w: version %d of %s is active, and readers use it",
				event.ErrInvalid, version, projection)
		case v.State == operator.VersionBuilding:
			return fmt.Errorf(
				"%w: version %d of %s is being built; to cancel it, run `cqrsflow projection cancel %s`",
				event.ErrInvalid, version, projection, projection)
		}

		return nil
	}

	return fmt.Errorf("%w: there is no version %d of %s", event.ErrNotFound, version, projection)
}
