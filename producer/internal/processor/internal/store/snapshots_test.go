package store

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cqrsflow/cqrsflow/event"
)

// A store that is built from snapshots contains the last snapshot of each stream, whichever sorted run it is in, and
// replaces the old store. Streams with events after the marker are in the next round, even if a snapshot included these
// events.
func TestSnapshotLoader(t *testing.T) {
	st := open(t, time.Hour)
	cp := Checkpoint{NextEvent: 6, Round: 6}
	if err := st.db.Set([]byte("hold"), []byte("x"), pebble.NoSync); err != nil {
		t.Fatal(err)
	}

	b, err := st.NewSnapshotLoader()
	if err != nil {
		t.Fatal(err)
	}

	large := make([]byte, 2000)
	for _, s := range []struct {
		id      event.StreamKey
		version event.Version
		offset  int64
		state   []byte
		cut     bool
	}{
		{"b", 1, 1, []byte("b1"), false},
		{"a", 1, 2, large, true},
		{"a", 2, 3, []byte("a2"), false},
		{"c", 1, 4, []byte("c1"), false},
		{"c", 2, 5, []byte("c2"), true},
		{"b", 2, 7, []byte("b2"), false},
	} {
		if err := b.Add(s.id, Head{Version: s.version, Offset: s.offset}, s.state,
			len(s.state) < len(large)); err != nil {
			t.Fatal(err)
		}

		if s.cut {
			if err := b.flush(); err != nil {
				t.Fatal(err)
			}
		}
	}

	if err := b.Load(t.Context(), cp, nil); err != nil {
		t.Fatal(err)
	}

	if err := b.Close(); err != nil {
		t.Fatal(err)
	}

	for id, state := range map[event.StreamKey]string{"a": "a2", "b": "b2", "c": "c2"} {
		if h, ok, err := headOf(st, id); !ok || err != nil || h.Version != 2 || h.Snapshot != 2 ||
			string(h.Inline) != state {
			t.Errorf("%s: %+v %v %v", id, h, ok, err)
		}
	}

	if _, ok, err := headOf(st, "old"); ok || err != nil {
		t.Errorf("the old store is still there: %v", err)
	}

	l, err := st.NewLoader(cp, false)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if err := l.Add(&event.Envelope{
		Stream:        "b",
		Version:       2,
		Offset:        7,
		Type:          "T",
		Time:          time.Now(),
		RecordedTime:  time.Now(),
		LastOfCommand: true,
	}); err != nil {
		t.Fatal(err)
	}

	if err := l.Load(t.Context()); err != nil {
		t.Fatal(err)
	}

	marks, err := st.Changed(FirstMark(), 7, 10)
	if len(marks) != 1 || marks[0].Stream() != "b" || err != nil {
		t.Errorf("the next round contains %q, %v, want only stream b", marks, err)
	}
}
