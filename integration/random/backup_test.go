package random_test

import (
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// backup is the backup of the system with the current prefix.
type backup struct {
	dir, keyFile string
	// began is when the last successful increment was requested, or zero.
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
		r.backup.began = began
	}
}

// restore takes a backup, and lets the system run for the duration of the step. It then replaces all topics and the
// database, and restores the backup.
func (r *run) restore(s step) {
	r.backUp(s)
	r.pause(s.lasts)

	r.operating.Lock()
	defer r.operating.Unlock()
	if r.backup.began.IsZero() {
		return
	}

	r.replacing.Lock()
	defer r.replacing.Unlock()
	r.logf("all servers are lost")
	r.journal.record(func(f *facts) { f.undone = append(f.undone, period{from: r.backup.began}) })
	for _, p := range r.processes {
		p.stop(syscall.SIGKILL)
		defer p.resume()
	}

	defer r.noteReplacement()()
	r.must(r.database.replaceWithEmpty(r.ctx))
	r.configure(func(d *deployment) {
		d.prefix = newPrefix()
		d.restores++
		d.release = d.newest
		d.oldest = d.newest
	})
	if err := r.command(r.deployed(), "restore", r.backup.dir, "--key-file", r.backup.keyFile); err != nil {
		r.abort(lawRecovery.violated("the backup cannot be restored: %v", err))
	}

	r.restored = r.backup
	r.backup = newBackup(r.t)
	r.journal.record(func(f *facts) {
		f.undone[len(f.undone)-1].to = time.Now()
		f.databaseLost = false
	})
}
