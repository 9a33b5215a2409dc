package processor

import (
	"encoding/binary"
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cqrsflow/cqrsflow/event"
)

func headOf(s *store, id event.StreamID) (h head, ok bool, err error) {
	err = s.atRandom(func() error {
		h, ok, err = s.head(id)
		return err
	})
	return h, ok, err
}

// If the process is killed, only the changes of the last seconds have to be read again.
func TestChangesReachTheDisk(t *testing.T) {
	s, err := openStore(t.TempDir(), nil, new(pace), pebbleLog{quiet})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.close() }()
	if err := s.db.Set([]byte{kCheckpoint}, []byte("1"), pebble.NoSync); err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	s.changed = now
	for _, c := range []struct{ after, left time.Duration }{{0, flushAfter}, {flushAfter - 1, 1}, {flushAfter, 0}, {2 * flushAfter, 0}} {
		if left := s.settled(now.Add(c.after)); left != c.left {
			t.Errorf("%v later, there are %v left", c.after, left)
		}
	}
	if err := s.settle(); err != nil {
		t.Fatal(err)
	}
	<-s.flushed
	if n := s.db.Metrics().Flush.Count; n != 1 || s.settled(now.Add(2*flushAfter)) != flushAfter {
		t.Errorf("it was written %d times, and is to be written again in %v", n, s.settled(now))
	}
	stuck := make(chan struct{})
	s.changed, s.flushed = now, stuck
	if err := s.settle(); err != nil || s.changed != now {
		t.Errorf("it is written again although the last attempt has not ended: %v", err)
	}
}

// What is not on disk yet does not leave the stores without a cache.
func TestWritingLeavesACache(t *testing.T) {
	cache := pebble.NewCache(4 << 20)
	defer cache.Unref()
	s, err := openStore(t.TempDir(), cache, new(pace), pebbleLog{quiet})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.close() }()
	flush := func() {
		t.Helper()
		if err := errors.Join(s.db.Set([]byte{kCheckpoint}, []byte("1"), pebble.NoSync), s.db.Flush()); err != nil {
			t.Fatal(err)
		}
		if m := s.db.Metrics().MemTable; s.fs.loan.bytes > int(m.Size+m.ZombieSize) {
			t.Errorf("the cache has %d bytes more, and Pebble took %d", s.fs.loan.bytes, m.Size+m.ZombieSize)
		}
	}
	flush()
	if s.fs.loan.bytes > 1<<20 {
		t.Errorf("for a store that is hardly written, the cache has %d bytes more", s.fs.loan.bytes)
	}
	value := make([]byte, 64<<10)
	for i := range 3 * memtable / len(value) { // the first buffers are smaller
		if err := s.db.Set(binary.BigEndian.AppendUint32([]byte{kHead}, uint32(i)), value, pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	flush()
	read := func() (misses int64) {
		before := s.db.Metrics().BlockCache.Misses
		if there, err := s.get(binary.BigEndian.AppendUint32([]byte{kHead}, 7), func([]byte) error { return nil }); !there || err != nil {
			t.Fatalf("the key is there: %v, %v", there, err)
		}
		return s.db.Metrics().BlockCache.Misses - before
	}
	cached := false
	for range 10 { // Pebble may move the key to another file between two reads
		cached = cached || read() == 0
	}
	if !cached {
		t.Error("what was just read is read from disk again")
	}
}
