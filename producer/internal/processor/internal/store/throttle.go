package store

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// throttle limits the background work of all local stores together to about a fifth of a CPU core. Pebble compacts a
// store whenever it has grown a little. Without a limit, a compaction takes a whole core for a second or two, and
// delays commands.
type throttle struct {
	mu       sync.Mutex
	resumeAt time.Time // when background work may continue
}

const (
	// pauseFactor is the length of a pause, as a multiple of the duration of the work before it.
	pauseFactor = 4
	// maxWorkDuration is the longest duration that is counted for one write. A longer duration may mean that the
	// process was suspended.
	maxWorkDuration = 20 * time.Millisecond
	// minPause is the shortest pause. A shorter pause is added to the next pause, because timers are not exact.
	minPause = 5 * time.Millisecond
)

// pauseAfter returns how long to wait after some work.
func (t *throttle) pauseAfter(workDuration time.Duration, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.resumeAt.Before(now) {
		t.resumeAt = now
	}

	t.resumeAt = t.resumeAt.Add(pauseFactor * min(workDuration, maxWorkDuration))
	if wait := t.resumeAt.Sub(now); wait >= minPause {
		return wait
	}

	return 0
}

// throttledFS is the file system of a store. Pebble's background writes wait for the throttle. They do not wait if the
// background work was behind when the file was created (see isBehind), or if the store is being closed.
//
// Closing also cancels a compaction after the current table,
// because a whole compaction can take seconds, and the partition's next owner is waiting for the store.
type throttledFS struct {
	vfs.FS
	throttle     *throttle
	compensation cacheCompensation
	db           atomic.Pointer[pebble.DB] // nil while the store is being opened
	open         context.Context           // ends when the store is being closed
	close        context.CancelFunc        // ends the open context
	// flushed is set when Store.Close has written all data to disk. From then on, compactions are canceled.
	flushed atomic.Bool
}

func newThrottledFS(base vfs.FS, throttle *throttle) *throttledFS {
	fs := &throttledFS{FS: base, throttle: throttle}
	fs.open, fs.close = context.WithCancel(context.Background())
	return fs
}

// Create implements vfs.FS.
func (fs *throttledFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil {
		return f, err
	}

	isCompaction := category == "pebble-compaction"
	if !isCompaction && category != "pebble-memtable-flush" {
		return f, nil
	}

	return &throttledFile{
		File:         f,
		fs:           fs,
		isCompaction: isCompaction,
		unthrottled:  fs.isBehind(),
		since:        time.Now(),
	}, nil
}

// isBehind reports whether writers may soon have to wait for the background work. It also updates the cache
// compensation.
func (fs *throttledFS) isBehind() bool {
	db := fs.db.Load()
	if db == nil {
		return true
	}

	metrics := db.Metrics()
	// Compensate at most for the two memtables that the store keeps after it has caught up.
	fs.compensation.set(min(2*memtableBytes, int(metrics.MemTable.Size+metrics.MemTable.ZombieSize)))
	flushesBehind := metrics.MemTable.Count > 2
	compactionsBehind := metrics.Levels[0].Sublevels > compactionThreshold
	return flushesBehind || compactionsBehind
}

// throttledFile is a file that is written in the background. Between two writes, Pebble prepares the next block, so
// that time counts as work.
type throttledFile struct {
	vfs.File
	fs                        *throttledFS
	isCompaction, unthrottled bool
	since                     time.Time // the end of the last write
}

// Write implements vfs.File.
func (f *throttledFile) Write(b []byte) (int, error) {
	if f.isCompaction && f.fs.flushed.Load() {
		return 0, pebble.ErrCancelledCompaction
	}

	f.wait()
	defer func() { f.since = time.Now() }()
	return f.File.Write(b)
}

// wait pauses in proportion to the work since the last write.
func (f *throttledFile) wait() {
	if f.unthrottled || f.fs.open.Err() != nil { // this work does not make other stores pause
		return
	}

	now := time.Now()
	if wait := f.fs.throttle.pauseAfter(now.Sub(f.since), now); wait > 0 {
		_ = backoff.Sleep(f.fs.open, wait) // an error only means that the store is being closed
	}
}
