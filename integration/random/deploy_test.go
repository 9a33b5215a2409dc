//go:build integration || full

package random_test

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// The steps in this file deploy as the Helm chart does, in both directions: first `migrate` of the release that is
// about to be deployed, and then a rolling update in which no process stops before a new one is ready.

// Facts that are recorded like actions.
const (
	abandonedMigration  = "abandon-migration"
	pausedReadModel     = "pause-read-model"
	rebuildByOldRelease = "rebuild-by-old-release"
)

// rollout says how a deployment proceeds, and what goes wrong in it.
type rollout struct {
	// first is the process that is replaced first. Both releases run side by side for overlap before that.
	first   int
	overlap time.Duration
	// killsMigrate kills the first `migrate` while it builds.
	killsMigrate bool
	// isAbandoned ends the deployment after that first `migrate`.
	isAbandoned bool
	// killsNew kills the first new process while it starts or switches readers.
	killsNew bool
	// killsOld kills an old process after the switch. It starts again with the old release.
	killsOld bool
	// killDelay varies the moments of the kills.
	killDelay time.Duration
}

func rolloutOf(s step) rollout {
	return rollout{
		first:        s.process,
		overlap:      s.lasts / 2,
		killsMigrate: s.tenant == 1,
		isAbandoned:  s.choice >= 50,
		killsNew:     s.choice%2 == 1,
		killsOld:     s.choice%3 > 0,
		killDelay:    time.Duration(s.choice) * 20 * time.Millisecond,
	}
}

// needsSecondBuild reports whether a step upgrades to the second build, if that is not deployed yet.
func needsSecondBuild(s step) bool {
	return s.action == "update" || (s.action == "rollback" && s.account == 2)
}

// nextRelease returns the release to which a step upgrades. It always has raised versions.
func (d deployment) nextRelease(s step) release {
	next := d.newest
	switch {
	case needsSecondBuild(s) && next.build == 1:
		next.build = 2
	case d.release != d.newest && s.process == 0: // The release that was rolled back gets another chance.
		return d.newest
	case s.account == 0:
		next.listVersion++
		next.schemaVersion++
		return next
	}

	next.deciderVersion++
	next.schemaVersion++
	return next
}

// update deploys a new release.
func (r *run) update(s step) {
	r.operating.Lock()
	defer r.operating.Unlock()
	defer r.startCustomers(s)()
	r.upgrade(s, rolloutOf(s))
}

// rollBack deploys a new release, and returns to the previous one after the duration of the step.
func (r *run) rollBack(s step) {
	r.operating.Lock()
	defer r.operating.Unlock()
	defer r.startCustomers(s)()

	previous := r.deployed().release
	forward := rolloutOf(s)
	forward.isAbandoned = false
	if !r.upgrade(s, forward) {
		return
	}

	if s.choice%5 == 0 { // A reward rules out a rollback to the first build.
		r.callers.Go(func() { r.reward(s) })
	}

	r.pause(s.lasts) // meanwhile, the retired versions miss erasures and deletions
	r.deploy("rollback", previous, rolloutOf(s))
}

// upgrade reports whether the next release has been deployed. It needs r.operating.
func (r *run) upgrade(s step, how rollout) bool {
	next := r.deployed().nextRelease(s)
	r.configure(func(d *deployment) { d.newest = next })
	return r.deploy("upgrade", next, how)
}

// deploy reports whether all processes run a release now. If not, they run the same one as before. kind names the
// deployment in the log. It needs r.operating.
func (r *run) deploy(kind string, to release, how rollout) bool {
	from := r.deployed().release
	logResult := func(result string) { r.logf("the %s from %+v to %+v %s", kind, from, to, result) }
	isPrepared := r.prepare(to, how)
	if how.isAbandoned || !isPrepared {
		r.journal.record(func(f *facts) { f.performed[abandonedMigration] = true })
	}

	switch {
	case how.isAbandoned:
		logResult("is abandoned")
	case !isPrepared:
		logResult("is refused")
	case r.rollOut(to, how):
		logResult("is complete")
		return true
	case r.ctx.Err() == nil:
		logResult("is undone")
		r.redeploy(from)
	}

	return false
}

// redeploy deploys a release that can read all events, whichever releases are running. It needs r.operating.
func (r *run) redeploy(to release) {
	if r.migrate(to) {
		r.rollOut(to, rollout{})
	}
}

// prepare runs `migrate` while no process of its release is running, and reports whether that has succeeded.
func (r *run) prepare(to release, how rollout) bool {
	before := r.readActiveVersions()
	defer func() {
		r.abort(checkNoSwitch(r.journal.read(), "`migrate` has switched readers", before, r.readActiveVersions()))
	}()

	if how.killsMigrate {
		r.interruptMigrate(to, how.killDelay)
	}

	if how.killsMigrate && how.isAbandoned {
		return false
	}

	return r.migrate(to)
}

func (r *run) startMigrate(to release) *harness.Process {
	d := r.deployed()
	d.release = to

	r.mu.Lock()
	defer r.mu.Unlock()
	name := fmt.Sprint("migrate.", len(r.migrations)+1)
	execution := harness.StartProgram(r.t, r.executable(d), name, r.commandSettings(d), "migrate")
	r.migrations = append(r.migrations, execution)
	return execution
}

// interruptMigrate kills `migrate` soon after it has requested a version, unless it is faster.
func (r *run) interruptMigrate(to release, delay time.Duration) {
	execution := r.startMigrate(to)
	r.await(gracePeriod, func() bool { return !execution.Running() || len(r.readVersions("building")) > 0 })
	r.pause(delay)
	if execution.Kill9() == nil {
		r.logf("%s was killed", execution.Name)
	}
}

// migrate runs `migrate`, and reports whether it has succeeded. It is repeated if it loses its database.
func (r *run) migrate(to release) bool {
	for r.ctx.Err() == nil {
		attempt := migration{began: time.Now(), wasUnreadable: r.cannotRead(to)}
		execution := r.startMigrate(to)
		r.await(r.patience(), func() bool { return !execution.Running() })
		_ = execution.Kill9() // it has normally ended

		attempt.code = execution.Exit(r.t)
		attempt.output = execution.Stderr.String()
		attempt.isUnreadable = r.cannotRead(to)
		r.logf("%s has ended with the code %d", execution.Name, attempt.code)
		f := r.journal.read()
		if attempt.code != 0 && anyEndsAfter(f.replacements, attempt.began) {
			continue
		}

		r.abort(attempt.check(f))
		return attempt.code == 0
	}

	return false
}

// cannotRead reports whether the log has an event that a release does not know.
func (r *run) cannotRead(to release) bool {
	if to.build == 2 {
		return false
	}

	events, err := r.readEvents()
	for err != nil && r.pause(time.Second) {
		events, err = r.readEvents()
	}

	return slices.ContainsFunc(events, func(e message) bool {
		_, isReward := e.body.(*bankv1.Rewarded)
		return isReward
	})
}

// rollOut replaces the processes. A third process runs meanwhile, so that two are left whenever one is stopped. rollOut
// reports false if the release that is being replaced has recorded an event that the other one does not know.
func (r *run) rollOut(to release, how rollout) bool {
	r.configure(func(d *deployment) { d.release = to })
	r.surge.setRelease(to)
	r.surge.resume()
	defer r.surge.stop(syscall.SIGTERM)
	if how.killsNew {
		r.surge.awaitStart()
		r.pause(how.killDelay)
		r.surge.crash()
	}

	if !r.awaitReady(r.surge, to) {
		return false
	}

	defer r.watchSwitch(to)()
	if how.killsOld {
		r.processes[how.first].crash()
		r.processes[how.first].awaitStart()
	}

	r.pause(how.overlap)
	for i := range processCount {
		p := r.processes[(how.first+i)%processCount]
		p.setRelease(to)
		p.restart()
		if !r.awaitReady(p, to) {
			return false
		}
	}

	return !r.cannotRead(to)
}

// awaitReady waits as Kubernetes does, and reports whether the deployment continues.
func (r *run) awaitReady(p *process, to release) bool {
	began := time.Now()
	for !r.await(gracePeriod, func() bool { return r.isReady(p) }) {
		f := r.journal.read()
		problems := r.readReadiness(p)
		switch {
		case r.ctx.Err() != nil, r.cannotRead(to):
			return false
		case time.Since(later(began, f.disturbanceEndedAt)) > harness.Timeout:
			r.abort(lawDeployments.violated("%s does not become ready without an operator: %v", p.name, problems))
		case mayHaveLostPositions(f):
			return true // No process is ready before the operator has acted, which happens after the faults.
		case mayNeedMigrate(f) && slices.ContainsFunc(problems, asksForMigrate.MatchString):
			r.logf("the deployment is repeated: %v", problems)
			r.migrate(to)
		}
	}

	return true
}

func (r *run) isReady(p *process) bool {
	resp, err := r.askAsOperator(http.MethodGet, p.ops+"/readyz", "")
	return err == nil && resp.Status == http.StatusOK
}

// patience returns how long `migrate` may take. Without the keys, it cannot end before the operator has acted.
func (r *run) patience() time.Duration {
	if mayHaveLostRestoredKeys(r.journal.read()) {
		return gracePeriod
	}

	return harness.Timeout
}

// await reports whether a condition becomes true before the timeout, and before the run ends.
func (r *run) await(timeout time.Duration, condition func() bool) bool {
	for began := time.Now(); !condition(); {
		if time.Since(began) > timeout || !r.pause(100*time.Millisecond) {
			return false
		}
	}

	return true
}

// repeat calls a function with pauses until stop is called. stop waits for the last call.
func (r *run) repeat(interval time.Duration, call func()) (stop func()) {
	stopped := make(chan struct{})
	var calling sync.WaitGroup
	calling.Go(func() {
		for r.ctx.Err() == nil {
			call()
			select {
			case <-stopped:
				return
			case <-time.After(interval):
			}
		}
	})

	return func() {
		close(stopped)
		calling.Wait()
	}
}
