package store

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// The stores' background work pauses, so that it does not delay commands on a busy machine.
func TestBackgroundWorkPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newThrottledFS(vfs.NewMem(), new(throttle))
		write := func(took time.Duration) time.Duration {
			t.Helper()
			f, err := fs.FS.Create("f", vfs.WriteCategoryUnspecified)
			if err != nil {
				t.Fatal(err)
			}

			paced := &throttledFile{File: f, fs: fs, since: time.Now()}
			time.Sleep(took)
			began := time.Now()
			if _, err := paced.Write([]byte("x")); err != nil {
				t.Fatal(err)
			}

			return time.Since(began)
		}
		if waited := write(10 * time.Millisecond); waited != 40*time.Millisecond {
			t.Errorf("after 10 ms of work, the write paused for %v, want 40ms", waited)
		}

		if waited := write(time.Hour); waited != pauseFactor*maxWorkDuration {
			t.Errorf("after the process was stopped for an hour, the write paused for %v, want the maximum pause",
				waited)
		}

		both := make(chan time.Duration, 2)
		for range 2 {
			go func() { both <- write(10 * time.Millisecond) }()
		}

		if first, second := <-both, <-both; first != 40*time.Millisecond || second != 80*time.Millisecond {
			t.Errorf("two stores paused for %v and %v; they must share a fifth of a core", first, second)
		}

		if first, second := write(time.Millisecond), write(time.Millisecond); first != 0 ||
			second != 7*time.Millisecond {
			t.Errorf("the writes paused for %v and %v, want 0 and 7ms", first, second)
		}

		resumeAt := fs.throttle.resumeAt
		fs.close()
		if waited := write(10 * time.Millisecond); waited != 0 || fs.throttle.resumeAt != resumeAt {
			t.Errorf("a store that is closed waited for %v, and let the others wait for %v",
				waited, fs.throttle.resumeAt.Sub(resumeAt))
		}
	})
}

func TestPebblesWorkIsThrottled(t *testing.T) {
	s := open(t, time.Hour)
	p := s.fs.throttle
	paced := func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		was := !p.resumeAt.IsZero()
		p.resumeAt = time.Time{}
		return was
	}
	flush := func(i int) {
		t.Helper()
		for _, key := range []string{"a", "z"} {
			if err := s.db.Set(fmt.Append(nil, key, i%2), []byte("1"), pebble.NoSync); err != nil {
				t.Fatal(err)
			}
		}

		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}

		<-s.flushed
	}
	flush(0)
	if !paced() {
		t.Error("writing the memory to disk was not paced")
	}

	rewritten := false
	for i := 0; i < 100 && !rewritten; i++ { // Pebble may have begun by itself, before the throttle was reset
		flush(i)
		paced()
		if err := s.db.Compact(t.Context(), []byte("a"), []byte("zz"), false); err != nil {
			t.Fatal(err)
		}

		rewritten = paced()
	}

	if !rewritten {
		t.Error("rewriting the store is not paced")
	}
	if s.fs.isBehind() {
		t.Error("an idle store is reported as behind")
	}
}

// watchedFS calls write for each write of a compaction.
type watchedFS struct {
	vfs.FS
	write func()
}

func (fs watchedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil || category != "pebble-compaction" {
		return f, err
	}

	return watchedFile{f, fs.write}, nil
}

type watchedFile struct {
	vfs.File
	write func()
}

func (f watchedFile) Write(b []byte) (int, error) {
	f.write()
	return f.File.Write(b)
}

// Close abandons a running compaction, because the next owner of the partition waits for the store.
func TestCloseAbandonsACompaction(t *testing.T) {
	dir := t.TempDir()
	s, err := newPool(t, time.Hour).Open(dir)
	if err != nil {
		t.Fatal(err)
	}

	began := make(chan struct{})
	var first sync.Once
	var late atomic.Int64
	s.fs.FS = watchedFS{s.fs.FS, func() {
		first.Do(func() {
			close(began)
			for !s.fs.flushed.Load() { // the store is closed in the middle of this write
				time.Sleep(time.Millisecond)
			}

			late.Add(-1)
		})
		if s.fs.flushed.Load() {
			late.Add(1)
		}
	}}
	value := make([]byte, 64<<10)
	key := func(i int) []byte { return fmt.Append(nil, "k", i) }
	random := rand.NewChaCha8([32]byte{})
	for rewriting := false; !rewriting; {
		for i := range 64 {
			_, _ = random.Read(value) // it never fails
			if err := s.db.Set(key(i), value, pebble.NoSync); err != nil {
				t.Fatal(err)
			}
		}

		if err := s.db.Flush(); err != nil {
			t.Fatal(err)
		}

		select {
		case <-began:
			rewriting = true
		default:
		}
	}

	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	if n := late.Load(); n != 0 {
		t.Errorf("the compaction continued with %d writes, want 0", n)
	}

	if s, err = newPool(t, time.Hour).Open(dir); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	if there, err := s.get(key(63), func(b []byte) error {
		if !bytes.Equal(b, value) {
			t.Error("the last value differs from the one that was written")
		}

		return nil
	}); !there || err != nil {
		t.Errorf("the last key is there: %v, %v", there, err)
	}
}
