//go:build integration || full

package random_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// backup is the backup of the system with the current prefix.
type backup struct {
	dir, keyFile string
	// increments are those that have succeeded.
	increments []increment
}

type increment struct {
	number int
	// began is when the increment was requested.
	began time.Time
}

func newBackup(t *testing.T) backup {
	dir := t.TempDir()
	return backup{dir: filepath.Join(dir, "backup"), keyFile: filepath.Join(dir, "keys")}
}

// newestRelease returns the deployment with the release that can read all events.
func (r *run) newestRelease() deployment {
	d := r.deployed()
	d.release = d.newest
	return d
}

func (r *run) backUp(step) {
	r.operating.Lock()
	defer r.operating.Unlock()

	// An operator would first resume the consumers whose progress is lost.
	if r.journal.read().databaseLost {
		return
	}

	began := time.Now()
	err := r.command(r.newestRelease(), "backup", r.backup.dir, "--key-file", r.backup.keyFile)
	r.logFailure("backup", err)
	if err == nil {
		folders, err := filepath.Glob(filepath.Join(r.backup.dir, "0*"))
		r.must(err)
		r.backup.increments = append(r.backup.increments, increment{number: len(folders), began: began})
	}
}

// restore takes a backup, and lets the system run for the duration of the step. It then replaces all topics and the
// database, and restores that backup. In half of the steps, a later backup has replaced the key file by then.
func (r *run) restore(s step) {
	r.backUp(s)
	r.pause(s.lasts)
	laterIncrements := s.choice % 2
	if laterIncrements > 0 {
		r.backUp(s)
	}

	r.operating.Lock()
	defer r.operating.Unlock()
	if len(r.backup.increments) == 0 {
		return
	}

	r.restoreIncrement(s, r.backup.increments[max(0, len(r.backup.increments)-1-laterIncrements)])
	r.callers.Go(func() { r.resumeAfterLoss(s) })
	r.repeatUndoneErasures(s)
}

// restoreIncrement needs r.operating.
func (r *run) restoreIncrement(s step, chosen increment) {
	r.replacing.Lock()
	defer r.replacing.Unlock()
	r.restoring.Lock()
	defer r.restoring.Unlock()
	r.logf("all servers are lost")
	r.journal.record(func(f *facts) { f.undone = append(f.undone, period{from: chosen.began}) })
	for _, p := range r.processes {
		p.stop(syscall.SIGKILL)
		p.setRelease(r.deployed().newest)
		defer p.resume()
	}

	defer r.noteReplacement()()
	r.must(r.database.replaceWithEmpty(r.ctx))
	r.configure(func(d *deployment) {
		d.formerPrefixes = append(d.formerPrefixes, d.prefix)
		d.prefix = newPrefix()
		d.release = d.newest
	})

	args := []string{"restore", r.backup.dir, "--key-file", r.backup.keyFile, "--increment", fmt.Sprint(chosen.number)}
	isComplete := s.choice%3 == 0 && r.interruptRestore(s, args)
	if !isComplete {
		if err := r.command(r.deployed(), args...); err != nil {
			r.abort(lawRecovery.violated("the backup cannot be restored: %v", err))
		}
	}

	r.restored = r.backup
	r.backup = newBackup(r.t)
	r.journal.record(func(f *facts) {
		f.undone[len(f.undone)-1].to = time.Now()
		f.databaseLost = false
	})
	r.watchFirstFill(s)
}

// interruptRestore kills a restore at about the time at which it writes. It reports whether the restore was faster.
func (r *run) interruptRestore(s step, args []string) (isComplete bool) {
	d := r.deployed()
	restore := harness.StartProgram(r.t, r.executable(d), "restore", r.commandSettings(d), args...)
	admin := kadm.NewClient(r.kafka)
	for restore.Running() && r.pause(10*time.Millisecond) {
		topics, _ := admin.Metadata(r.ctx, d.prefix+".bank.events") // fails until the topic exists
		if topics.Topics.Has(d.prefix + ".bank.events") {
			break
		}
	}

	r.pause(time.Duration(s.choice) * 10 * time.Millisecond)
	if restore.Kill9() != nil {
		return restore.Exit(r.t) == 0
	}

	r.logf("the restore was killed")
	return false
}

// awaitRestore waits until the servers and the processes are back. An operator would begin nothing else before that.
func (r *run) awaitRestore() {
	r.restoring.RLock()
	defer r.restoring.RUnlock()
	for _, p := range r.processes {
		p.awaitStart()
	}
}

// repeatUndoneErasures follows docs/guides/backup.md, which says to repeat the erasures that a restore has undone.
func (r *run) repeatUndoneErasures(s step) {
	f := r.journal.read()
	for _, p := range f.people {
		hasReceipt := func(e erasure) bool { return e.person == p && !e.completed.IsZero() }
		if slices.ContainsFunc(f.erasures, hasReceipt) && !f.isErased(p) {
			r.callers.Go(func() { r.erasePerson(s, p) })
		}
	}
}
