package rebuild

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

const (
	// maxLastPass is how long a version may take to reach the log's end for the last time. The processes of the new
	// release need about as long before they can switch to it.
	maxLastPass = 5 * time.Second
	// maxFailingTime is how long a batch may keep failing, although its servers are available, before Build gives up.
	maxFailingTime = 10 * time.Second
	// progressInterval is the time between two log lines about the progress of a version.
	progressInterval = 10 * time.Second
)

// Build fills the versions that the release of the drivers needs, while the processes of another release still run. It
// returns nil when all these versions are close to the log's end and have their indexes. It never switches readers: the
// processes of the new release do that in Driver.Run. Call Build instead of Run.
//
// A read model is left out if its active version already belongs to the release and is filled, or while isPaused
// returns true for its name. An error of isPaused ends the build.
//
// Build waits for unavailable servers until ctx ends. It fails as soon as it knows that a version could not become
// active. The progress is stored, so the next call continues.
func Build(ctx context.Context, drivers []*Driver, isPaused func(name string) (bool, error)) error {
	ctx, stop := context.WithCancel(ctx)
	var builders []*builder
	for _, d := range drivers {
		builders = append(builders, &builder{Driver: d, isPaused: isPaused})
	}

	defer func() {
		stop()
		for _, d := range drivers {
			d.goroutines.Wait()
		}
	}()

	// A version that is ready keeps following the log until all others are ready, too.
	return backoff.Poll(ctx, drivers[0].cfg.PollInterval, func() (bool, error) {
		areReady, err := forAll(ctx, builders, (*builder).advance)
		if areReady {
			// Somebody may have created an SQL view since the first check.
			areReady, err = forAll(ctx, builders, (*builder).checkViews)
		}

		return areReady, err
	})
}

// forAll takes a step for each builder, and reports whether it has returned true for all. A temporary error counts as
// false.
func forAll(
	ctx context.Context, builders []*builder, step func(*builder, context.Context) (bool, error),
) (bool, error) {
	all := true
	for _, b := range builders {
		ok, err := step(b, ctx)
		switch {
		case ctx.Err() != nil:
			return false, ctx.Err()
		case err != nil && !isTemporary(err):
			return false, fmt.Errorf("build the read model %s: %w\nReaders still see the active version. If you "+
				"give up this deployment, run `cqrsflow projection cancel` for the versions that `cqrsflow projection "+
				"list` shows as building", b.Name(), err)
		}

		b.logWait(ctx, err)
		all = all && ok && err == nil
	}

	return all, nil
}

// isTemporary reports whether an error can end without an operator. event.ErrNotFound means that a version has just
// been dropped, which the next step finds out.
func isTemporary(err error) bool {
	switch {
	case errors.Is(err, event.ErrUnavailable), errors.Is(err, event.ErrNotFound):
		return true
	case errors.Is(err, event.ErrConfig):
		return false
	default:
		code := pg.SQLState(err)
		return pg.IsUnreachable(err) || pg.IsTransient(code) || pg.IsRefused(code) || pg.IsConflict(code)
	}
}

// builder is the state of Build for one read model.
type builder struct {
	*Driver
	isPaused func(name string) (bool, error)

	// hasClaimed is true once Store.Claim has succeeded. isNeeded is then false if there is nothing to build.
	hasClaimed, isNeeded bool
	// version is the version that is being filled. It is zero before the first step, and during a pause.
	version Version
	// passTargets are the log's ends at passBegan. Events keep arriving while a version is filled, so it takes several
	// passes to get close to the end.
	passTargets fixedEnds
	passBegan   time.Time
	// isReady is true once a pass has been short.
	isReady bool

	// viewsError is the result of the last Store.CheckViews, at viewsCheckedAt.
	viewsError     error
	viewsCheckedAt time.Time
	// activeBehindSince is the time since which Store.CheckDeadLetters has returned ErrActiveIsBehind, or zero.
	activeBehindSince time.Time

	hasLoggedPause bool
	lastWait       string
	lastProgress   time.Time
}

// advance keeps the runner of the release's version running, and reports whether the version is ready for a deployment.
func (b *builder) advance(ctx context.Context) (isReady bool, err error) {
	if err := b.claim(ctx); err != nil || !b.isNeeded {
		return true, err
	}

	isPaused, err := b.isPaused(b.Name())
	if err != nil {
		return false, err
	}
	if isPaused {
		b.pause()
		return true, nil
	}

	running, err := b.runOwnVersion(ctx)
	if err != nil {
		return false, err
	}

	if err := b.checkFailures(ctx, running); err != nil {
		return false, err
	}

	if b.isReady {
		return true, nil
	}

	b.logProgress(ctx)
	err = b.checkPass(ctx, running)
	return b.isReady, err
}

// claim makes the release's version the one that is built. It does that only once, so that it does not undo a later
// decision of an operator or of another release.
func (b *builder) claim(ctx context.Context) error {
	if b.hasClaimed {
		return nil
	}

	if err := b.cfg.Store.Claim(ctx); err != nil {
		return err
	}

	versions, err := b.cfg.Store.Versions(ctx)
	if err != nil {
		return err
	}

	// The first version of a new read model is active at once, but a process is not ready until it is filled.
	active, _ := Of(versions, operator.VersionActive)
	b.isNeeded = active.SchemaVersion != b.cfg.SchemaVersion || !active.IsFilled
	b.hasClaimed = true
	return nil
}

// pause stops the runner.
func (b *builder) pause() {
	if !b.hasLoggedPause {
		b.log.Warn("the read model or its list is paused, so it is skipped; " +
			"the new release builds it after `cqrsflow consumer resume`")
	}

	b.hasLoggedPause = true
	b.version = Version{}
	b.stopOutdatedRunners(nil)
}

// runOwnVersion sets b.version, and returns its runner.
func (b *builder) runOwnVersion(ctx context.Context) (*versionRunner, error) {
	if external, ok := b.cfg.Store.(External); ok {
		// This finds a retired index that was lost. If the server fails, the runner reports that, too.
		if err := external.Maintain(ctx); err != nil {
			b.log.Debug("the check of the index has failed", "error", err)
		}
	}

	versions, err := b.readVersions(ctx)
	if err != nil {
		return nil, err
	}

	b.stopOutdatedRunners(versions)
	version, _ := Of(versions, operator.VersionActive)
	if !b.canUpdate(version) {
		version, _ = Of(versions, operator.VersionBuilding)
	}
	if !b.canUpdate(version) {
		return nil, errors.New("an operator or another release has cancelled its new version; " +
			"to request it again, repeat `cqrsflow migrate`")
	}

	running, err := b.ensureRunner(ctx, version)
	if err != nil {
		return nil, err
	}

	running.SetExactCheckpoints(true)
	if version.Number != b.version.Number {
		// Find a blocking SQL view now, and not after hours.
		if err := b.checkViewsOf(ctx, version); err != nil {
			return nil, err
		}

		b.isReady = false
		b.passTargets = nil
	}

	b.version = version
	return running, b.markIfFilled(ctx, version, running)
}

// checkViews is a step for forAll.
func (b *builder) checkViews(ctx context.Context) (bool, error) {
	return true, b.checkViewsOf(ctx, b.version)
}

func (b *builder) checkViewsOf(ctx context.Context, version Version) error {
	if version.State != operator.VersionBuilding {
		return nil
	}

	// A check that waits for a long query blocks other readers, so it is not repeated at once.
	if b.viewsError != nil && time.Since(b.viewsCheckedAt) < progressInterval {
		return b.viewsError
	}

	b.viewsError = b.cfg.Store.CheckViews(ctx, version.Number)
	b.viewsCheckedAt = time.Now()
	return b.viewsError
}

// checkFailures returns the reason why the version cannot be finished, if there is one.
func (b *builder) checkFailures(ctx context.Context, running *versionRunner) error {
	select {
	case err := <-b.failed:
		return err
	default:
	}

	for _, partition := range running.Status().Partitions {
		isFailing := !partition.FailingSince.IsZero() && !partition.Unavailable && !partition.Hanging
		if partition.State == runner.Stopped || (isFailing && time.Since(partition.FailingSince) > maxFailingTime) {
			return fmt.Errorf("version %d cannot get past %s: %s\nDeploy a release that can apply this event. To fill "+
				"the version from the start of the log instead, cancel it, and drop it if it is then retired",
				b.version.Number, partition.Partition, partition.Reason)
		}
	}

	if err := running.indexError.Load(); err != nil {
		return fmt.Errorf("index version %d: %w", b.version.Number, *err)
	}

	if b.version.State != operator.VersionBuilding {
		return nil
	}

	return b.checkDeadLetters(ctx)
}

// checkDeadLetters is like Store.CheckDeadLetters, but gives the active version time to fail at the same events. That
// time is limited, because the active version may stand still until this release has been deployed.
func (b *builder) checkDeadLetters(ctx context.Context) error {
	err := b.cfg.Store.CheckDeadLetters(ctx)
	if !errors.Is(err, ErrActiveIsBehind) {
		b.activeBehindSince = time.Time{}
		return err
	}

	if b.activeBehindSince.IsZero() {
		b.activeBehindSince = time.Now()
	}
	if time.Since(b.activeBehindSince) > b.cfg.ActiveVersionTimeout {
		return err
	}

	return fmt.Errorf("%w: %w", event.ErrUnavailable, ErrActiveIsBehind)
}

// checkPass begins or ends a pass, and sets isReady after a short one.
func (b *builder) checkPass(ctx context.Context, running *versionRunner) error {
	// Other processes may own partitions of an active version, and may be stuck in them until they are replaced.
	isFilled := running.isIndexed.Load()
	if b.version.State == operator.VersionActive {
		isFilled, _ = running.Ready()
	}
	if !isFilled {
		return nil
	}

	if b.passTargets == nil {
		b.passTargets = fixedEnds{}
		b.passBegan = time.Now()
	}

	if isReached, err := b.hasFinishedPass(ctx, running); err != nil || !isReached {
		return err
	}

	b.passTargets = nil
	b.isReady = time.Since(b.passBegan) <= maxLastPass
	if b.isReady {
		b.log.Info("the read model is ready for the deployment", "version", b.version.Number)
	}

	return nil
}

// hasFinishedPass reports whether the version has reached the targets of the pass.
func (b *builder) hasFinishedPass(ctx context.Context, running *versionRunner) (bool, error) {
	targets, err := b.targets(ctx, b.passTargets)
	if err == nil {
		targets, err = b.limitEnds(ctx, b.version.Number, targets)
	}
	if err != nil {
		return false, err
	}

	if b.version.State == operator.VersionActive {
		owned := ownedBy(running, targets)
		if isAlone := len(owned) == len(targets); isAlone && !running.isIndexed.Load() {
			return false, nil
		}
		if len(owned) == 0 {
			return true, nil
		}

		targets = owned
	}

	return b.hasReached(ctx, b.version.Number, targets, 0)
}

// ownedBy returns the ends of the partitions that a runner owns.
func ownedBy(running *versionRunner, ends []runner.End) []runner.End {
	owned := running.Status().Partitions
	return slices.DeleteFunc(slices.Clone(ends), func(end runner.End) bool {
		return !slices.ContainsFunc(owned, func(p runner.PartitionStatus) bool {
			return p.Partition.Topic == end.Partition.Topic && p.Partition.Number == end.Partition.Number
		})
	})
}

// logWait logs the temporary error of a step, unless the previous step had the same one. err may be nil.
func (b *builder) logWait(ctx context.Context, err error) {
	if err == nil {
		b.lastWait = ""
		b.recordError(ctx, "", nil) // so that logProgress does not repeat an outage that has ended
		return
	}

	if err.Error() != b.lastWait {
		b.log.Warn("waiting", "error", err)
	}

	b.lastWait = err.Error()
}

// logProgress logs how far the version has come, at intervals. The other steps report the failures of servers.
func (b *builder) logProgress(ctx context.Context) {
	if time.Since(b.lastProgress) < progressInterval {
		return
	}

	ends, endsErr := b.ends(ctx)
	checkpoints, checkpointsErr := b.cfg.Store.Checkpoints(ctx, b.version.Number)
	if endsErr != nil || checkpointsErr != nil {
		return
	}

	done, total := Progress(ends, checkpoints)
	attrs := []any{"version", b.version.Number, "done", done, "total", total}
	if problem := b.Problem(); problem != "" {
		attrs = append(attrs, "problem", problem)
	}

	b.log.Info("building", attrs...)
	b.lastProgress = time.Now()
}
