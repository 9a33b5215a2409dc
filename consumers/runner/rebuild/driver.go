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
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
)

// Config configures a Driver. All fields except Every are required.
type Config struct {
	// Runner configures the projection's runners. Version and Sink are set by the driver, which also uses the Logger.
	Runner runner.Config
	// SchemaVersion is the schema version that this program's code builds.
	SchemaVersion int
	Store         Store
	// Admin is used to find the log's ends.
	Admin *kadm.Client
	// PollInterval (default 1 s) is how often the driver checks the store's versions.
	PollInterval time.Duration
}

// Driver runs a projection in one process, with a runner for each version to be fed. Create it with New. Its methods
// are safe for concurrent use.
type Driver struct {
	cfg  Config
	log  *slog.Logger
	wake chan struct{}
	// failed receives the error of a runner that ended unexpectedly.
	failed chan error
	ended  sync.WaitGroup
	// switching is only used by the goroutine of Run.
	switching switchBackoff

	mu struct {
		sync.Mutex
		known    bool
		versions []Version
		running  map[int]*running
		trouble  string // the last error of the store, or of a version
	}
}

type running struct {
	*runner.Runner
	stop context.CancelFunc
	// made is the version's Made; empty until it is known.
	made string
	// indexed is set when the version has its indexes.
	indexed bool
}

// New returns a Driver for cfg. Errors wrap event.ErrConfig.
func New(cfg Config) (*Driver, error) {
	cfg.PollInterval = cmp.Or(cfg.PollInterval, time.Second)
	log := cfg.Runner.Logger
	if log == nil {
		log = slog.Default()
	}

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
		log:    log.With("projection", cfg.Runner.Name),
		wake:   make(chan struct{}, 1),
		failed: make(chan error, 1),
	}
	d.mu.running = map[int]*running{}
	return d, nil
}

// Run runs the projection until ctx ends. The runners then finish their batches, and Run returns nil. If a runner
// fails, Run returns its error.
func (d *Driver) Run(ctx context.Context) error {
	defer d.ended.Wait()
	running, stop := context.WithCancel(ctx)
	defer stop()
	tick := time.NewTicker(d.cfg.PollInterval)
	defer tick.Stop()
	for {
		again := d.look(running)
		if again {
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

// Wake makes the driver check the store's versions now.
func (d *Driver) Wake() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// look starts and stops runners according to the store's versions, and switches readers if possible. It reports
// whether the versions have changed, so that it must be called again.
func (d *Driver) look(ctx context.Context) (again bool) {
	versions, err := d.versions(ctx)
	if err != nil {
		return false
	}

	d.settle(versions)
	fine := true
	defer func() {
		if fine {
			d.note(ctx, "", nil)
		}
	}()
	for _, v := range versions {
		if !d.feeds(v) {
			continue
		}

		r, err := d.runs(ctx, v)
		if err != nil {
			fine = false
			d.note(ctx, fmt.Sprintf("version %d cannot be fed", v.Number), err)
			continue
		}

		r.SetExactCheckpoints(v.State == Building)
		if ready, _ := r.Ready(); ready && !r.indexed {
			if err := d.cfg.Store.Index(ctx, v.Number); err != nil {
				fine = false
				d.note(ctx, fmt.Sprintf("version %d cannot be indexed", v.Number), err)
				continue
			}

			r.indexed = true
		}

		if v.State != Building || !r.indexed || !d.switching.may(v.Number, time.Now()) {
			continue
		}

		began := time.Now()
		switched, err := d.cfg.Store.Switch(ctx, v.Number, d.ends)
		if !switched {
			d.switching.tried(began, time.Now())
		}

		if err != nil {
			fine = false
			d.note(ctx, fmt.Sprintf("version %d cannot be switched to", v.Number), err)
			continue
		}

		if !switched {
			continue
		}

		d.log.Info("readers see another version now", "version", v.Number)
		return true
	}

	return false
}

// versions returns the store's versions. If the active one was deleted, it is first recreated, to be filled from the
// log.
func (d *Driver) versions(ctx context.Context) ([]Version, error) {
	versions, err := d.cfg.Store.Versions(ctx)
	if gone := d.gone(versions, err); gone != "" {
		d.halt(gone)
		if err = d.cfg.Store.Restore(ctx); err != nil {
			d.note(ctx, gone+", and cannot be recreated", err)
			return nil, err
		}

		versions, err = d.cfg.Store.Versions(ctx)
		if still := d.gone(versions, err); still != "" && err == nil {
			err = ErrGone
		}
	}

	if err != nil {
		d.note(ctx, "the versions cannot be read", err)
	}

	return versions, err
}

// gone describes what was deleted from the store. It is empty if nothing is missing, or if the store cannot be read.
func (d *Driver) gone(versions []Version, err error) string {
	active, ok := Of(versions, Active)
	switch {
	case errors.Is(err, ErrGone), err == nil && !ok:
		return "the record of versions was deleted"
	case err == nil && active.StorageID == "" && d.feeds(active):
		return fmt.Sprintf("what readers see, version %d, was deleted", active.Number)
	}

	return ""
}

// halt stops all runners, and records why for Ready. It logs the reason only once, even if restoring fails repeatedly.
func (d *Driver) halt(why string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if strings.HasPrefix(d.mu.trouble, why) {
		return
	}

	d.log.Warn(why + "; it is recreated, and filled from the start of the log")
	for _, r := range d.mu.running {
		r.stop()
	}

	clear(d.mu.running)
	d.mu.trouble = why
}

// settle stops the runners of versions that are no longer to be fed, and of versions that have been recreated since
// they started. For the latter, new runners start, and this process is not ready until they have caught up.
func (d *Driver) settle(versions []Version) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if active, _ := Of(versions, Active); !d.mu.known && active.SchemaVersion > d.cfg.SchemaVersion {
		d.log.Error("this program is older than the rows: " + d.older(active))
	}

	d.mu.known, d.mu.versions = true, versions
	for number, r := range d.mu.running {
		i := slices.IndexFunc(versions, func(v Version) bool { return v.Number == number && d.feeds(v) })
		switch {
		case i < 0:
			d.log.Info("a version is no longer fed", "version", number)
		case r.made == "" || r.made == versions[i].StorageID:
			r.made = versions[i].StorageID
			continue
		default:
			d.log.Warn("a version was recreated; it is filled from its checkpoints", "version", number)
		}

		r.stop()
		delete(d.mu.running, number)
	}
}

func (d *Driver) ends(ctx context.Context) ([]runner.End, error) {
	return d.cfg.Runner.Ends(ctx, d.cfg.Admin)
}

// feeds reports whether this program feeds a version.
func (d *Driver) feeds(v Version) bool {
	return (v.State == Building || v.State == Active) && v.SchemaVersion == d.cfg.SchemaVersion
}

// runs returns the runner of a version, and starts it if there is none yet.
func (d *Driver) runs(ctx context.Context, v Version) (*running, error) {
	d.mu.Lock()
	have := d.mu.running[v.Number]
	d.mu.Unlock()
	if have != nil {
		return have, nil
	}

	sink, err := d.cfg.Store.Prepare(ctx, v.Number)
	if err != nil {
		return nil, err
	}

	cfg := d.cfg.Runner
	cfg.Version, cfg.Sink = v.Number, sink
	r, err := runner.New(cfg)
	if err != nil {
		d.fail(err)
		return nil, err
	}

	if v.State == Building {
		d.log.Info("a version is being built", "version", v.Number)
	}

	serving, stop := context.WithCancel(ctx)
	r.SetExactCheckpoints(v.State == Building) // before its first batch
	d.ended.Go(func() {
		defer stop()
		err := r.Run(serving)
		if err == nil && serving.Err() == nil {
			err = fmt.Errorf("projection %s: the runner ended unexpectedly", d.cfg.Runner.Name)
		}
		if err != nil {
			d.fail(err)
		}
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	started := &running{Runner: r, stop: stop, made: v.StorageID}
	d.mu.running[v.Number] = started
	return started, nil
}

func (d *Driver) fail(err error) {
	select {
	case d.failed <- err:
	default:
	}
}

// note records an error for Ready, and logs it if it is new. A nil error clears the last one.
func (d *Driver) note(ctx context.Context, what string, err error) {
	if ctx.Err() != nil || errors.Is(err, event.ErrNotFound) { // the version was dropped meanwhile
		return
	}

	trouble := ""
	if err != nil {
		trouble = fmt.Sprintf("%s: %v", what, err)
	}

	d.mu.Lock()
	before := d.mu.trouble
	d.mu.trouble = trouble
	d.mu.Unlock()
	if trouble != "" && trouble != before {
		d.log.Warn(what+"; trying again", "error", err)
	}
}

// Name returns the projection's name.
func (d *Driver) Name() string { return d.cfg.Runner.Name }

// Runners returns the runners of this process, by version.
func (d *Driver) Runners() map[int]*runner.Runner {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make(map[int]*runner.Runner, len(d.mu.running))
	for n, r := range d.mu.running {
		out[n] = r.Runner
	}

	return out
}

// older explains why this program cannot feed the active version.
func (d *Driver) older(active Version) string {
	// The schema versions are omitted, because that of a list is not the decider.Version that its author knows.
	return fmt.Sprintf("a later program, with a higher decider.Version or SchemaVersion, has built version %d, "+
		"which this program cannot update; that is expected during a rolling update; "+
		"after a rollback, run `cqrsflow projection rebuild %s` with this program",
		active.Number, d.cfg.Runner.Name)
}

// Ready reports whether this process feeds the version that readers see and has caught up; if not, it also returns
// the reason. It is not ready until a version of this program's schema version is active. During a rolling update, the
// processes of the previous release continue until then.
func (d *Driver) Ready() (bool, string) {
	d.mu.Lock()
	known, trouble := d.mu.known, d.mu.trouble
	active, _ := Of(d.mu.versions, Active)
	r := d.mu.running[active.Number]
	d.mu.Unlock()
	switch {
	case !known && trouble != "":
		return false, trouble
	case !known:
		return false, "the versions are not known yet"
	case active.SchemaVersion < d.cfg.SchemaVersion:
		return false, fmt.Sprintf(
			"readers see version %d, of schema version %d; one of this program's schema version, %d, is being built",
			active.Number, active.SchemaVersion, d.cfg.SchemaVersion)
	case active.SchemaVersion > d.cfg.SchemaVersion:
		return false, d.older(active)
	case r == nil:
		return false, cmp.Or(trouble, "the projection is being started")
	}

	return r.Ready()
}

// Waiting is runner.Runner.Waiting for the active version, if this program can fill it.
func (d *Driver) Waiting() bool {
	d.mu.Lock()
	active, _ := Of(d.mu.versions, Active)
	known := d.mu.known
	r := d.mu.running[active.Number]
	d.mu.Unlock()
	return !known || active.SchemaVersion == d.cfg.SchemaVersion && (r == nil || r.Waiting())
}

// Degraded is runner.Runner.Degraded for the active version. It is false if this process does not feed that version.
func (d *Driver) Degraded() bool {
	r := d.activeRunner()
	return r != nil && r.Degraded()
}

// Opened is runner.Runner.Opened for the active version. It is false if this process does not feed that version.
func (d *Driver) Opened() bool {
	r := d.activeRunner()
	return r != nil && r.Opened()
}

// activeRunner returns the runner of the active version, or nil.
func (d *Driver) activeRunner() *running {
	d.mu.Lock()
	defer d.mu.Unlock()
	active, _ := Of(d.mu.versions, Active)
	return d.mu.running[active.Number]
}
