package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// Config configures a Driver. All fields without a default are required.
type Config struct {
	// Runner configures the projection's runners. Version and Sink are set by the driver, which also uses the Logger.
	Runner runner.Config
	// SchemaVersion is the schema version that the application's code builds.
	SchemaVersion int
	// Store contains the versions of the read model.
	Store Store
	// Admin is used to find the log's ends.
	Admin *kadm.Client
	// PollInterval (default 1 s) is how often the driver checks the store's versions.
	PollInterval time.Duration
	// ActiveVersionTimeout (default 1 min) is how long Build waits for the active version to reach the events at which
	// the new version has failed.
	ActiveVersionTimeout time.Duration
}

// Driver runs a projection in one process, with a runner for each version that the process updates. It has one
// goroutine, and starts two more for each version, which run its runner and its indexer. Create it with New. Its
// methods are safe for concurrent use.
type Driver struct {
	cfg Config
	log *slog.Logger
	// wake makes Run check the versions before the next poll. Its capacity is 1.
	wake chan struct{}
	// failed receives the error of a runner that ended unexpectedly.
	failed chan error
	// goroutines waits for the goroutines that run and index the versions.
	goroutines sync.WaitGroup
	// switchBackoff is used only by the goroutine of Run.
	switchBackoff switchBackoff
	// switchFailure is also used only by that goroutine.
	switchFailure switchFailure
	// hasAbandonedVersion is set by checkAbandoned.
	hasAbandonedVersion atomic.Bool

	mu struct {
		sync.Mutex
		// hasVersions reports whether the versions have been read from the store at least once.
		hasVersions bool
		versions    []Version
		runners     map[int]*versionRunner // by version number
		lastError   string                 // the reason for Ready; empty after a successful check
		// rebuildError is the value of lastError that concerns the version that is being built, or "".
		rebuildError string
	}
}

// versionRunner is the runner that updates one version.
type versionRunner struct {
	*runner.Runner
	stop context.CancelFunc
	// storageID is the version's StorageID. It is empty until the storage exists.
	storageID string
	// fillTargets is used only by the goroutine of Run.
	fillTargets fixedEnds
	// isIndexed reports whether Store.Index has succeeded for the version.
	isIndexed atomic.Bool
	// indexError is the error of the last attempt to index the version, or nil.
	indexError atomic.Pointer[error]
}

// New returns a Driver for cfg. Errors wrap event.ErrConfig.
func New(cfg Config) (*Driver, error) {
	cfg.PollInterval = cmp.Or(cfg.PollInterval, time.Second)
	cfg.ActiveVersionTimeout = cmp.Or(cfg.ActiveVersionTimeout, time.Minute)
	log := cmp.Or(cfg.Runner.Logger, slog.Default())
	switch {
	case cfg.Runner.Name == "", cfg.Store == nil, cfg.Admin == nil:
		return nil, fmt.Errorf("%w: driver of projection %q: Runner.Name, Store and Admin must be set",
			event.ErrConfig, cfg.Runner.Name)
	case cfg.SchemaVersion < 1:
		return nil, fmt.Errorf("%w: driver of projection %q: SchemaVersion is %d; it must be 1 or more",
			event.ErrConfig, cfg.Runner.Name, cfg.SchemaVersion)
	}

	d := &Driver{
		cfg:    cfg,
		log:    log.With("consumer", cfg.Runner.Name),
		wake:   make(chan struct{}, 1),
		failed: make(chan error, 1),
	}
	d.mu.runners = map[int]*versionRunner{}
	return d, nil
}

// Run runs the projection until ctx ends. The runners then finish their batches, and Run returns nil. If a runner
// fails, Run returns its error. Run can be called again after it has returned.
func (d *Driver) Run(ctx context.Context) error {
	defer d.forgetRunners()
	defer d.goroutines.Wait()
	runnersCtx, stop := context.WithCancel(ctx)
	defer stop()
	tick := time.NewTicker(d.cfg.PollInterval)
	defer tick.Stop()

	for {
		if switched := d.reconcile(runnersCtx); switched {
			continue
		}

		select {
		case <-ctx.Done():
			return nil
		case err := <-d.failed:
			return err
		case <-d.wake:
		case <-tick.C:
		}
	}
}

func (d *Driver) forgetRunners() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.mu.runners)
}

// Wake makes the driver check the store's versions now.
func (d *Driver) Wake() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// reconcile starts and stops runners according to the store's versions, and switches readers if possible. After a
// switch it returns true, and must be called again, because the versions have changed.
func (d *Driver) reconcile(ctx context.Context) (switched bool) {
	var maintenanceErr error
	if external, ok := d.cfg.Store.(External); ok {
		maintenanceErr = external.Maintain(ctx)
	}

	versions, err := d.readVersions(ctx)
	if err != nil {
		return false
	}

	d.stopOutdatedRunners(versions)
	d.checkAbandoned(ctx, versions)
	if NeedsRequest(versions, d.cfg.SchemaVersion) {
		d.requestOwnVersion(ctx)
		return false
	}

	anyFailed := false
	for _, version := range versions {
		if !d.canUpdate(version) {
			continue
		}

		var ok bool
		switched, ok = d.advanceVersion(ctx, version)
		d.attributeError(version, ok)
		if !ok {
			anyFailed = true
		}

		if switched {
			d.log.Info("readers see another version now", "version", version.Number)
			break
		}
	}

	if !anyFailed {
		d.recordError(ctx, "the check of the index has failed", maintenanceErr) // nil clears the last error
	}

	return switched
}

// requestOwnVersion repeats the request of the start, which a failover of PostgreSQL can lose. The next poll finds the
// new version.
func (d *Driver) requestOwnVersion(ctx context.Context) {
	if err := d.cfg.Store.Restore(ctx); err != nil {
		d.recordError(ctx, "cannot request the version that this release needs", err)
		return
	}

	d.log.Warn("the version that this release needs was lost or cancelled, and has been requested again")
}

// advanceVersion starts a version's runner, and switches readers to the version once it has its indexes. If a step
// fails, it records the error and ok is false.
func (d *Driver) advanceVersion(ctx context.Context, version Version) (switched, ok bool) {
	running, err := d.ensureRunner(ctx, version)
	if err != nil {
		d.recordError(ctx, fmt.Sprintf("cannot update version %d", version.Number), err)
		return false, false
	}

	running.SetExactCheckpoints(!version.IsFilled)
	if err := d.markIfFilled(ctx, version, running); err != nil {
		d.recordError(ctx, fmt.Sprintf("cannot check the progress of version %d", version.Number), err)
		return false, false
	}

	if err := running.indexError.Load(); err != nil {
		d.recordError(ctx, fmt.Sprintf("cannot index version %d", version.Number), *err)
		return false, false
	}

	isComplete := version.State == operator.VersionBuilding && running.isIndexed.Load()
	if !isComplete {
		return false, true
	}

	switched, err = d.trySwitch(ctx, version.Number)
	if err != nil {
		d.recordError(ctx, fmt.Sprintf("cannot switch to version %d", version.Number), err)
		return false, false
	}

	return switched, true
}

// readVersions returns the store's versions. If the active version was deleted, readVersions first recreates it, so
// that it is filled from the log.
func (d *Driver) readVersions(ctx context.Context) ([]Version, error) {
	versions, err := d.cfg.Store.Versions(ctx)
	if deletion := d.describeDeletion(versions, err); deletion != "" {
		d.stopAllRunners(deletion)
		if err := d.cfg.Store.Restore(ctx); err != nil {
			d.recordError(ctx, deletion+", and cannot be recreated", err)
			return nil, err
		}

		versions, err = d.cfg.Store.Versions(ctx)
		if err == nil && d.describeDeletion(versions, nil) != "" {
			err = ErrGone
		}
	}

	if err != nil {
		d.recordError(ctx, "the versions cannot be read", err)
	}

	return versions, err
}

// describeDeletion describes what was deleted from the store, given the results of Store.Versions. The description is
// empty if nothing is missing, or if the store cannot be read.
func (d *Driver) describeDeletion(versions []Version, err error) string {
	active, ok := Of(versions, operator.VersionActive)
	switch {
	case errors.Is(err, ErrGone), err == nil && !ok:
		return "the record of versions was deleted"
	case err == nil && active.StorageID == "" && d.canUpdate(active):
		return fmt.Sprintf("the active version, %d, was deleted", active.Number)
	}

	return ""
}

// stopAllRunners stops all runners, and records the reason for Ready. It logs the reason only once, even if restoring
// fails repeatedly.
func (d *Driver) stopAllRunners(reason string) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if strings.HasPrefix(d.mu.lastError, reason) {
		return
	}

	d.log.Warn(reason + "; it is recreated, and filled from the start of the log")
	for _, r := range d.mu.runners {
		r.stop()
	}

	clear(d.mu.runners)
	d.mu.lastError = reason
}

// stopOutdatedRunners records the versions, and stops the runners of versions that this process no longer updates. It
// also stops the runners of versions that have been recreated. New runners then start for these versions, and the
// process is not ready until they have caught up.
func (d *Driver) stopOutdatedRunners(versions []Version) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if !d.mu.hasVersions && d.needsMigration(versions) {
		d.log.Error(describeOtherRelease(versions))
	}

	d.mu.hasVersions = true
	d.mu.versions = versions
	for number, running := range d.mu.runners {
		i := slices.IndexFunc(versions, func(v Version) bool { return v.Number == number && d.canUpdate(v) })
		switch {
		case i < 0:
			d.log.Info("a version is no longer updated", "version", number)
		case running.storageID == "" || running.storageID == versions[i].StorageID:
			running.storageID = versions[i].StorageID
			continue
		default:
			d.log.Warn("a version was recreated; it is filled from its checkpoints", "version", number)
		}

		running.stop()
		delete(d.mu.runners, number)
	}
}

// ends implements Ends for the projection's topics.
func (d *Driver) ends(ctx context.Context) ([]runner.End, error) {
	return d.cfg.Runner.Ends(ctx, d.cfg.Admin)
}

// reachableEnds is like ends, but applies limitEnds for a version.
func (d *Driver) reachableEnds(version int) Ends {
	return func(ctx context.Context) ([]runner.End, error) {
		ends, err := d.ends(ctx)
		if err != nil {
			return nil, err
		}

		return d.limitEnds(ctx, version, ends)
	}
}

// limitEnds calls External.LimitEnds, if the store has that method.
func (d *Driver) limitEnds(ctx context.Context, version int, ends []runner.End) ([]runner.End, error) {
	if external, ok := d.cfg.Store.(External); ok {
		return external.LimitEnds(ctx, version, ends)
	}

	return ends, nil
}

// canUpdate reports whether this process applies events to a version. The version must be active or being built, and
// must have this release's schema version.
func (d *Driver) canUpdate(v Version) bool {
	isUpdated := v.State == operator.VersionBuilding || v.State == operator.VersionActive
	return isUpdated && v.SchemaVersion == d.cfg.SchemaVersion
}

// ensureRunner returns the runner of a version, and starts it if there is none yet.
func (d *Driver) ensureRunner(ctx context.Context, version Version) (*versionRunner, error) {
	d.mu.Lock()
	existing := d.mu.runners[version.Number]
	d.mu.Unlock()
	if existing != nil {
		return existing, nil
	}

	sink, err := d.cfg.Store.Prepare(ctx, version.Number)
	if err != nil {
		return nil, err
	}

	cfg := d.cfg.Runner
	cfg.Version = version.Number
	cfg.Sink = sink
	created, err := runner.New(cfg)
	if err != nil {
		d.fail(err)
		return nil, err
	}

	if version.State == operator.VersionBuilding {
		d.log.Info("a version is being built", "version", version.Number)
	}

	serving, stop := context.WithCancel(ctx)
	created.SetExactCheckpoints(!version.IsFilled) // before its first batch
	d.goroutines.Go(func() {
		defer stop()
		err := created.Run(serving)
		if err == nil && serving.Err() == nil {
			err = fmt.Errorf("projection %s: the runner ended unexpectedly", d.cfg.Runner.Name)
		}
		if err != nil {
			d.fail(err)
		}
	})
	started := &versionRunner{Runner: created, stop: stop, storageID: version.StorageID, fillTargets: fixedEnds{}}
	indexer := indexer{driver: d, version: version.Number, running: started}
	d.goroutines.Go(func() { indexer.run(serving) })

	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.runners[version.Number] = started
	return started, nil
}

// fail makes Run return the error. Only the first error is kept.
func (d *Driver) fail(err error) {
	select {
	case d.failed <- err:
	default:
	}
}

// recordError records an error for Ready, and logs it if it is new. A nil error clears the last one.
func (d *Driver) recordError(ctx context.Context, problem string, err error) {
	wasDropped := errors.Is(err, event.ErrNotFound) // another process has dropped the version meanwhile
	if ctx.Err() != nil || wasDropped {
		return
	}

	lastError := ""
	if err != nil {
		lastError = fmt.Sprintf("%s: %v", problem, err)
	}

	d.mu.Lock()
	previous := d.mu.lastError
	d.mu.lastError = lastError
	d.mu.Unlock()
	if lastError != "" && lastError != previous {
		d.log.Warn(problem+"; trying again", "error", err)
	}
}

// Name returns the projection's name.
func (d *Driver) Name() string { return d.cfg.Runner.Name }

// Runners returns the runners of this process, by version.
func (d *Driver) Runners() map[int]*runner.Runner {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make(map[int]*runner.Runner, len(d.mu.runners))
	for n, r := range d.mu.runners {
		out[n] = r.Runner
	}

	return out
}

// needsMigration reports whether this release has no version to update, and may not request one.
func (d *Driver) needsMigration(versions []Version) bool {
	return !slices.ContainsFunc(versions, d.canUpdate) && !NeedsRequest(versions, d.cfg.SchemaVersion)
}

// describeOtherRelease explains needsMigration to an operator.
func describeOtherRelease(versions []Version) string {
	// The schema versions are omitted, because a list's schema version differs from the versions in the code.
	active, _ := Of(versions, operator.VersionActive)
	return fmt.Sprintf("another release, with another decider.Version, ListVersion, SchemaVersion or Index.Version, "+
		"has built version %d, which this release cannot update; that is expected while this process is being "+
		"replaced; to deploy this release instead, run `cqrsflow migrate` with it, or, with embedded servers, "+
		"`cqrsflow projection rebuild`", active.Number)
}

// Ready reports whether this process updates the active version and has caught up. If not, it also returns the reason.
// The driver is not ready until a version with this release's schema version is active. During a rolling update, the
// processes of the previous release continue until then.
func (d *Driver) Ready() (bool, string) {
	d.mu.Lock()
	hasVersions := d.mu.hasVersions
	lastError := d.mu.lastError
	versions := d.mu.versions
	active, _ := Of(versions, operator.VersionActive)
	activeRunner := d.mu.runners[active.Number]
	building, _ := Of(versions, operator.VersionBuilding)
	buildingRunner := d.mu.runners[building.Number]
	d.mu.Unlock()
	switch {
	case !hasVersions && lastError != "":
		return false, lastError
	case !hasVersions:
		return false, "the versions are not known yet"
	case active.SchemaVersion != d.cfg.SchemaVersion && buildingRunner != nil && buildingRunner.Degraded():
		_, reason := buildingRunner.Ready()
		return false, fmt.Sprintf("this release needs version %d, which cannot be built: %s", building.Number, reason)
	case active.SchemaVersion != d.cfg.SchemaVersion && buildingRunner != nil && lastError != "":
		return false, fmt.Sprintf("this release needs version %d: %s", building.Number, lastError)
	case d.needsMigration(versions):
		return false, describeOtherRelease(versions)
	case active.SchemaVersion != d.cfg.SchemaVersion:
		return false, fmt.Sprintf(
			"readers see version %d, of schema version %d; a version with schema version %d is being built",
			active.Number, active.SchemaVersion, d.cfg.SchemaVersion)
	case activeRunner == nil:
		return false, cmp.Or(lastError, "the projection is being started")
	case active.IsWithdrawn:
		return false, "it was removed from the program, and readers see it again when it has caught up"
	}

	return activeRunner.Ready()
}

// Waiting reports whether the active version will become ready without an operator's help (see runner.Runner.Waiting).
// It is false if this release cannot update that version.
func (d *Driver) Waiting() bool {
	d.mu.Lock()
	active, _ := Of(d.mu.versions, operator.VersionActive)
	hasVersions := d.mu.hasVersions
	r := d.mu.runners[active.Number]
	d.mu.Unlock()

	if !hasVersions {
		return true
	}
	if active.SchemaVersion != d.cfg.SchemaVersion {
		return false
	}

	return r == nil || r.Waiting()
}

// OwnsActiveVersion reports whether the active version has this release's schema version.
func (d *Driver) OwnsActiveVersion() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	active, _ := Of(d.mu.versions, operator.VersionActive)
	return active.SchemaVersion == d.cfg.SchemaVersion
}

// Degraded is runner.Runner.Degraded for the active version. It is false if this process does not update that version.
func (d *Driver) Degraded() bool {
	r := d.activeRunner()
	return r != nil && r.Degraded()
}

// Opened is runner.Runner.Opened for the active version. It is false if this process does not update that version.
func (d *Driver) Opened() bool {
	r := d.activeRunner()
	return r != nil && r.Opened()
}

// activeRunner returns the runner of the active version, or nil.
func (d *Driver) activeRunner() *versionRunner {
	d.mu.Lock()
	defer d.mu.Unlock()
	active, _ := Of(d.mu.versions, operator.VersionActive)
	return d.mu.runners[active.Number]
}
