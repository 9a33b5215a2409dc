package store

import (
	"encoding/binary"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cqrsflow/cqrsflow/event"
)

func newPool(t *testing.T, window time.Duration) *Pool {
	p := NewPool(4<<20, window, slog.New(slog.DiscardHandler))
	t.Cleanup(p.Close)
	return p
}

func open(t *testing.T, window time.Duration) *Store {
	t.Helper()
	s, err := newPool(t, window).Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func headOf(s *Store, id event.StreamKey) (h Head, ok bool, err error) {
	err = s.WithRandomReads(func() error {
		h, ok, err = s.Head(id)
		return err
	})
	return h, ok, err
}

// If the process is killed, only the changes of the last seconds have to be read again.
func TestChangesReachTheDisk(t *testing.T) {
	s := open(t, time.Hour)
	b := s.NewBatch(Checkpoint{})
	if err := errors.Join(b.Commit(), b.Close()); err != nil {
		t.Fatal(err)
	}

	now := s.dirtySince
	for _, c := range []struct{ after, left time.Duration }{
		{0, FlushAfter},
		{FlushAfter - 1, 1},
		{FlushAfter, 0},
		{2 * FlushAfter, 0},
	} {
		if left := s.FlushDue(now.Add(c.after)); left != c.left {
			t.Errorf("after %v, FlushDue returned %v, want %v", c.after, left, c.left)
		}
	}

	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}

	<-s.flushed
	if n := s.db.Metrics().Flush.Count; n != 1 || s.FlushDue(now.Add(2*FlushAfter)) != FlushAfter {
		t.Errorf("the store was flushed %d times and is due in %v, want one flush and FlushAfter", n, s.FlushDue(now))
	}

	stuck := make(chan struct{})
	s.dirtySince, s.flushed = now, stuck
	if err := s.Flush(); err != nil || s.dirtySince != now {
		t.Errorf("a flush began although the last one has not ended: %v", err)
	}
}

// Pebble's memtables do not use up the block cache.
func TestWritingLeavesACache(t *testing.T) {
	s := open(t, time.Hour)
	flush := func() {
		t.Helper()
		if err := errors.Join(s.db.Set([]byte{kindCheckpoint}, []byte("1"), pebble.NoSync), s.db.Flush()); err != nil {
			t.Fatal(err)
		}

		if m := s.db.Metrics().MemTable; s.fs.compensation.bytes > int(m.Size+m.ZombieSize) {
			t.Errorf("the cache has %d bytes more, and Pebble took %d", s.fs.compensation.bytes, m.Size+m.ZombieSize)
		}
	}
	flush()
	if s.fs.compensation.bytes > 1<<20 {
		t.Errorf("for a store that is hardly written, the cache has %d bytes more", s.fs.compensation.bytes)
	}

	value := make([]byte, 64<<10)
	for i := range 3 * memtableBytes / len(value) { // the first buffers are smaller
		if err := s.db.Set(binary.BigEndian.AppendUint32([]byte{kindHead}, uint32(i)), value,
			pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}

	flush()
	read := func() (misses int64) {
		before := s.db.Metrics().BlockCache.Misses
		if there, err := s.get(binary.BigEndian.AppendUint32([]byte{kindHead}, 7), func([]byte) error {
			return nil
		}); !there || err != nil {
			t.Fatalf("the key is there: %v, %v", there, err)
		}

		return s.db.Metrics().BlockCache.Misses - before
	}
	cached := false
	for range 10 { // Pebble may move the key to another file between two reads
		cached = cached || read() == 0
	}

	if !cached {
		t.Error("a key that was just read is read from disk again")
	}
}

// A checkpoint is read as it was written. A store with another format is not read, but rebuilt.
func TestCheckpointFormat(t *testing.T) {
	cp := Checkpoint{
		StateVersion: 2,
		EventsID:     [16]byte{3},
		NextEvent:    4,
		NextOutcome:  5,
		NextCommand:  6,
		LastAppend:   7,
		Epoch:        8,
		EpochCount:   9,
		EpochBegan:   10,
		Generation:   11,
		Events:       12,
	}
	b := cp.append(nil)
	if got, err := parseCheckpoint(b); err != nil || got != cp {
		t.Errorf("got %+v, %v, want the checkpoint that was written", got, err)
	}

	if _, err := parseCheckpoint(b[1:]); err == nil {
		t.Error("a checkpoint of the first format was read")
	}

	b[0]++
	if _, err := parseCheckpoint(b); err == nil {
		t.Error("a checkpoint of a later format was read")
	}
}
