package processor

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cqrsflow/cqrsflow/event"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// A baseline has the last snapshot of each stream, whichever run it is in, and replaces the store. Streams with events
// after the marker are in the next round, also if a snapshot included these events.
func TestBaseline(t *testing.T) {
	p := scratchPartition(t, 1000)
	if err := p.store.db.Set([]byte("hold"), []byte("x"), pebble.NoSync); err != nil {
		t.Fatal(err)
	}
	b, err := newBaseline(p, checkpoint{NextEvent: 6, Round: 6})
	if err != nil {
		t.Fatal(err)
	}
	large := make([]byte, p.limits.inline+1)
	for _, s := range []struct {
		id      event.StreamID
		version event.Version
		offset  int64
		state   []byte
		cut     bool
	}{
		{"b", 1, 1, []byte("b1"), false}, {"a", 1, 2, large, true},
		{"a", 2, 3, []byte("a2"), false}, {"c", 1, 4, []byte("c1"), false}, {"c", 2, 5, []byte("c2"), true},
		{"b", 2, 7, []byte("b2"), false},
	} {
		if err := b.snapshot(s.id, head{Version: s.version, Offset: s.offset}, s.state); err != nil {
			t.Fatal(err)
		}
		if s.cut {
			if err := b.flush(b.streams); err != nil {
				t.Fatal(err)
			}
		}
	}
	b.marker = &cqrsflowv1.CheckpointMarker{EventOffset: 6}
	if err := b.load(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := b.close(); err != nil {
		t.Fatal(err)
	}
	for id, state := range map[event.StreamID]string{"a": "a2", "b": "b2", "c": "c2"} {
		if h, ok, err := headOf(p.store, id); !ok || err != nil || h.Version != 2 || h.Snapshot != 2 || string(h.Inline) != state {
			t.Errorf("%s: %+v %v %v", id, h, ok, err)
		}
	}
	if _, ok, err := headOf(p.store, "old"); ok || err != nil {
		t.Errorf("the old store is still there: %v", err)
	}

	l, err := newLoader(p, p.cp, false)
	if err != nil {
		t.Fatal(err)
	}
	defer l.close()
	if err := l.event(&event.Envelope{Stream: "b", Version: 2, Offset: 7, Type: "T", Time: time.Now(), RecordedTime: time.Now(), LastOfCommand: true}, nil); err != nil {
		t.Fatal(err)
	}
	if err := l.load(t.Context()); err != nil {
		t.Fatal(err)
	}
	var marks []string
	err = p.store.scan([]byte{kChanged}, []byte{kChanged + 1}, func(key, _ []byte) bool {
		marks = append(marks, string(key[markPrefix:]))
		return true
	})
	if len(marks) != 1 || marks[0] != "b" || err != nil {
		t.Errorf("in the next round: %q %v", marks, err)
	}
}
