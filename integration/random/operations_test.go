//go:build integration || full

package random_test

import (
	"fmt"
	"slices"
)

// reconfigure changes the deployment, and restarts one process after the other.
func (r *run) reconfigure(firstProcess int, change func(*deployment)) {
	r.configure(change)
	r.processes[firstProcess].restart()
	r.processes[(firstProcess+1)%processCount].restart()
}

// rotateKey follows docs/guides/personal-data.md#set-up-the-keys, but keeps the old wrapping key.
func (r *run) rotateKey(s step) {
	r.operating.Lock()
	defer r.operating.Unlock()
	old := r.deployed().wrappingKeys
	added := []string{newKey(fmt.Sprint("k", len(old)))}
	r.reconfigure(s.process, func(d *deployment) { d.wrappingKeys = slices.Concat(old, added) })
	r.reconfigure(s.process, func(d *deployment) { d.wrappingKeys = slices.Concat(added, old) })
	r.logFailure("personal-data rotate", r.command(r.deployed(), "personal-data", "rotate"))
}

func (r *run) rebuild(s step) {
	names := []string{"statements", "accounts", "payouts", "history", "personal_data", "turnover"}
	p := r.processes[s.process]
	noteRelease := func() {
		if p.currentRelease() != r.deployed().release {
			r.journal.record(func(f *facts) { f.performed[rebuildByOldRelease] = true })
		}
	}

	// A deployment can begin or end during the request.
	noteRelease()
	r.change(p, names[s.choice%len(names)], "rebuild")
	noteRelease()
}

// logFailure logs the failure of an operation. An overlapping fault can make any operation fail.
func (r *run) logFailure(operation string, err error) {
	if err != nil {
		r.logf("%s has failed: %v", operation, err)
	}
}
