//go:build integration || full

package random_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// maxOvertime is how long a round may continue after its last step has begun. It ends the waits that have no timeout of
// their own, such as those of callers.
const maxOvertime = 20 * time.Minute

// run is one execution of a plan.
type run struct {
	*system
	journal *journal
	// ctx ends with the first violation of a law, which is its cause.
	ctx    context.Context
	cancel context.CancelCauseFunc
	// began is when the first step could begin.
	began time.Time
	// callers has the goroutines that wait for a response. They can outlast the faults.
	callers sync.WaitGroup
	// background has the goroutines that may last until ctx ends.
	background  sync.WaitGroup
	liveQueries []*liveQuery
	// samples has the usage of the processes at each rest.
	samples []usage

	// operating is held by the operations that an operator would not overlap. It guards the backups.
	operating sync.Mutex
	// backup belongs to the current prefix, and restored to the previous one.
	backup, restored backup
	// replacing is held by the steps that replace the database.
	replacing sync.Mutex
	// restoring is locked from the loss of the servers to the end of the restore.
	restoring sync.RWMutex
	// aiming is held by the faults that intercept requests.
	aiming sync.Mutex
	// erasing has an element for each request to erase that is in progress.
	erasing chan struct{}
	// customerSteps counts the steps that startCustomers has added to the plan.
	customerSteps atomic.Int32
	// firstTearAt is when the first step that tears transactions has begun, or nil.
	firstTearAt atomic.Pointer[time.Time]
	// forgeriesLeftAt is when the operator first found nothing but forged dead letters, or zero.
	forgeriesLeftAt time.Time
}

// execute performs a plan, and returns the first violation of a law. mutant names a planted fault, or is empty.
func execute(t *testing.T, on platform, p plan, mutant string) error {
	testmode.RequireServers(t)
	require.NoError(t, buildReleases(p, mutant != ""))

	v := variant{
		hasShortWindow: p.has(shortWindowAction),
		isKeyed:        p.has(keyedAction),
		hasFollowers:   p.has(followersAction),
		isMeasured:     p.has(restAction),
		mutant:         mutant,
	}
	r := &run{
		system: newSystem(t, on.start(t), v), journal: newJournal(), backup: newBackup(t), began: time.Now(),
		erasing: make(chan struct{}, concurrentErasures),
	}
	r.ctx, r.cancel = context.WithCancelCause(t.Context())
	t.Cleanup(func() {
		if t.Failed() {
			r.report(p)
		}
	})

	return r.performAll(p)
}

// performAll starts the system, performs the steps, and returns the violations.
func (r *run) performAll(p plan) error {
	defer r.background.Wait()
	defer r.cancel(nil)

	r.background.Go(r.supervise)
	r.open()
	r.startExperiment()
	r.startLiveQueries()
	r.began = time.Now()

	overtime := time.AfterFunc(maxOvertime, func() {
		r.abort(lawRecovery.violated("a round has not ended %v after its last step has begun", maxOvertime))
	})
	defer overtime.Stop()

	var elapsed time.Duration
	for _, round := range p.rounds() {
		overtime.Reset(round.end() - elapsed + maxOvertime)
		if err := r.performRound(round, elapsed); err != nil {
			return err
		}

		elapsed = round.end()
	}

	if err := r.checkLeaks(); err != nil {
		return err
	}

	if err := r.verify(); err != nil {
		return err
	}

	if err := r.failOneEvent(p); err != nil {
		return err
	}

	return r.failOneEntry(p)
}

// performRound performs steps, and waits until all laws hold. elapsed is the plan's time at which the round begins.
func (r *run) performRound(round plan, elapsed time.Duration) error {
	began := time.Now()
	var disturbers sync.WaitGroup
	for _, s := range round {
		a, _ := findAction(s.action)
		group := &r.callers
		if a.disturbs() {
			group = &disturbers
		}

		r.pause(time.Until(began.Add(s.at - elapsed)))
		group.Go(func() { r.perform(a, s) })
	}

	disturbers.Wait()
	r.logf("all faults have ended")
	isLast := !round.has(restAction)
	if isLast {
		r.callers.Go(r.repeatAcceptedCommands)
	}

	answered := make(chan struct{})
	r.background.Go(func() {
		r.callers.Wait()
		close(answered)
	})

	// The pauses between retries double, so a consumer can wait for about as long as its fault has lasted.
	timeout := harness.Timeout + time.Since(r.began)
	if r.mutant != "" {
		timeout /= 3 // a missing effect is expected, and the plans for mutants recover within seconds
	}

	if err := r.awaitLaws(timeout, answered); err != nil || isLast {
		return err
	}

	return r.measure()
}

func (r *run) perform(a action, s step) {
	if r.ctx.Err() != nil {
		return
	}

	r.journal.record(func(f *facts) { f.performed[a.name] = true })
	if a.disturbs() {
		r.logf("begin %v", s)
		defer r.logf("end   %v", s)
		defer r.journal.record(func(f *facts) { f.disturbanceEndedAt = time.Now() })
	}

	a.perform(r, s)
}

// awaitLaws lets the operator act until all callers have their responses and all laws hold. The timeout begins
// anew whenever an erasure ends, because the delayed erasures take turns, but the wait is at most doubled.
func (r *run) awaitLaws(timeout time.Duration, answered <-chan struct{}) error {
	ended := time.Now()
	logged := ended
	for {
		current := r.readStatus()
		r.operate(current)

		err := checkRecovery(current, answered)
		if err == nil {
			err = r.checkResults(ended)
		} else if violation := r.checkVersions(); violation != nil {
			return violation // consumers stop at a wrong version, so the system would never recover
		}

		switch {
		case r.ctx.Err() != nil:
			return context.Cause(r.ctx)
		case err == nil || errors.Is(err, errFinal):
			return err
		case time.Since(later(ended, r.journal.read().erasureEndedAt)) > timeout, time.Since(ended) > 2*timeout:
			return fmt.Errorf("%v after the last fault: %w", time.Since(ended).Round(time.Second), err)
		case time.Since(logged) > time.Minute:
			logged = time.Now()
			r.logf("still waiting: %.500v", err)
		}

		r.pause(time.Second)
	}
}

// supervise restarts the processes that end by themselves. Only a start may fail like that.
func (r *run) supervise() {
	for r.pause(time.Second) {
		for _, p := range r.allProcesses() {
			ended := p.restartIfEnded()
			switch {
			case ended == nil:
			case hasStarted(ended):
				r.abort(lawRecovery.violated("%s has ended by itself", ended.Name))
			default:
				r.logf("%s has failed to start", ended.Name)
			}
		}
	}
}

// pause reports whether the run continues after the duration.
func (r *run) pause(d time.Duration) bool { return backoff.Sleep(r.ctx, d) == nil }

// abort ends the run, unless the violation is nil.
func (r *run) abort(violation error) {
	if violation != nil {
		r.cancel(violation)
	}
}

// must aborts the run if the test itself cannot perform a step.
func (r *run) must(err error) {
	if err != nil {
		r.abort(fmt.Errorf("a step has failed: %w", err))
	}
}

func (r *run) logf(format string, args ...any) {
	now := time.Now()
	r.t.Logf("%s %5.1fs %s", now.Format(time.TimeOnly), now.Sub(r.began).Seconds(), fmt.Sprintf(format, args...))
}

// report prints the plan, and saves it with the complete logs in a directory that outlives the test.
func (r *run) report(p plan) {
	dir, err := os.MkdirTemp("", "cqrsflow-random-")
	require.NoError(r.t, err)

	planFile := filepath.Join(dir, "plan.txt")
	require.NoError(r.t, os.WriteFile(planFile, []byte(p.String()), 0o600))
	for name, log := range r.logs() {
		require.NoError(r.t, os.WriteFile(filepath.Join(dir, name+".log"), []byte(log), 0o600))
	}

	r.t.Logf("the steps:\n%v\nThe logs are in %s. To repeat the steps, run TestPlan with %s=%s",
		p, dir, planEnv, planFile)
}
