//go:build integration || full

package random_test

import (
	"fmt"
	"slices"
	"time"
)

// update deploys the second release. Both releases run side by side for the duration of the step. Half of the updates
// are followed by a release that only raises the version of the lists.
func (r *run) update(s step) {
	r.deploy(2, s.process, s.lasts)
	if s.choice%2 == 1 {
		r.raiseListVersion(s)
	}
}

func (r *run) raiseListVersion(s step) {
	r.operating.Lock()
	defer r.operating.Unlock()
	r.rollOut(s.process, s.lasts, func(d *deployment) { d.listUpdates++ })
}

// rollBack first updates, if necessary. It returns to the first release after the duration of the step.
func (r *run) rollBack(s step) {
	r.deploy(2, s.process, 0)
	r.pause(s.lasts)
	r.deploy(1, s.process, 0)
}

func (r *run) deploy(release, firstProcess int, overlap time.Duration) {
	r.operating.Lock()
	defer r.operating.Unlock()

	// Only a release that has run before is a rollback.
	if d := r.deployed(); release == d.release || release < d.oldest {
		return
	}

	r.rollOut(firstProcess, overlap, func(d *deployment) {
		d.release = release
		d.newest = max(d.newest, release)
	})
}

// rollOut changes the deployment, and restarts one process after the other.
func (r *run) rollOut(firstProcess int, overlap time.Duration, change func(*deployment)) {
	r.configure(change)
	r.processes[firstProcess].restart()
	r.pause(overlap)
	r.processes[(firstProcess+1)%processCount].restart()
}

// rotateKey follows docs/guides/personal-data-keys.md, but keeps the old wrapping key.
func (r *run) rotateKey(s step) {
	r.operating.Lock()
	defer r.operating.Unlock()
	old := r.deployed().wrappingKeys
	added := []string{newKey(fmt.Sprint("k", len(old)))}
	r.rollOut(s.process, 0, func(d *deployment) { d.wrappingKeys = slices.Concat(old, added) })
	r.rollOut(s.process, 0, func(d *deployment) { d.wrappingKeys = slices.Concat(added, old) })
	r.logFailure("personal-data rotate", r.command(r.deployed(), "personal-data", "rotate"))
}

func (r *run) rebuild(s step) {
	names := []string{"statements", "accounts", "payouts", "history", "personal_data"}
	r.requestRebuild(r.processes[s.process], names[s.choice%len(names)])
}

// logFailure logs the failure of an operation. An overlapping fault can make any operation fail.
func (r *run) logFailure(operation string, err error) {
	if err != nil {
		r.logf("%s has failed: %v", operation, err)
	}
}
