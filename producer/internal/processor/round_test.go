package processor

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// roundEnv runs a partition's transactions without Kafka.
type roundEnv struct {
	t       *testing.T
	p       *partition
	handler commandHandler
	// events and commands are the next offsets.
	events, commands int64
	// saved has the versions of each stream's snapshots, markers the number of complete rounds.
	saved   map[string][]event.Version
	markers int
}

func newRoundEnv(t *testing.T) *roundEnv {
	l := &roundEnv{t: t, p: scratchPartition(t), saved: map[string][]event.Version{}}
	l.p.limits.roundEvents = 4
	l.p.limits.roundAge = time.Hour
	l.handler = commandHandler{enc: &encoder{}, emit: func(r *kgo.Record) {
		switch key := string(r.Key); {
		case r.Topic == accountTopics.Events:
			r.Offset, l.events = l.events, l.events+1
		case r.Topic != accountTopics.Snapshots:
		case key == record.MarkerKey && r.Value != nil:
			l.markers++
		case !strings.HasPrefix(key, "!"):
			h, _, _ := parseSnapshot(r, &store.Checkpoint{StateVersion: 1})
			l.saved[key] = append(l.saved[key], h.Version)
		}
	}}
	l.restore()
	return l
}

// restore forgets the round in progress.
func (l *roundEnv) restore() {
	var err error
	if l.p.round, err = l.p.lastRound(time.Now()); err != nil {
		l.t.Fatal(err)
	}
}

// transaction writes up to two snapshots, and makes a deposit to each of the streams.
func (l *roundEnv) transaction(streams ...string) {
	l.t.Helper()
	l.p.begin()
	err := l.p.advanceRound(time.Now(), 2, l.handler.emit)
	for _, id := range streams {
		c := command(id, "deposit")
		c.ID = fmt.Sprint("c", l.commands)
		r := l.handler.enc.Command(&c, accountTopics.Commands, 0, record.JSON, amount(1))
		r.Offset, l.commands = l.commands, l.commands+1
		err = errors.Join(err, l.p.store.WithRandomReads(func() error {
			_, err := l.handler.handle(l.p, r, time.Now())
			return err
		}))
	}

	if err := errors.Join(err, l.p.commit()); err != nil {
		l.t.Fatal(err)
	}
}

// After an interrupted snapshot round, the next round writes the streams that were left out and the streams that have
// changed since.
func TestInterruptedRound(t *testing.T) {
	l := newRoundEnv(t)
	l.transaction("a", "b", "c", "d", "e", "f")
	l.transaction()    // the page of known commands
	l.transaction("a") // a and b
	l.transaction()    // c and d
	l.restore()
	l.p.limits.roundEvents = 100
	l.transaction("c")
	l.p.limits.roundEvents = 4
	for l.p.isRoundDue(time.Now()) {
		l.transaction()
	}

	want := map[string][]event.Version{"a": {1, 2}, "b": {1}, "c": {1, 2}, "d": {1}, "e": {1}, "f": {1}}
	if !maps.EqualFunc(l.saved, want, slices.Equal) || l.markers != 1 {
		t.Errorf("%d markers, and snapshots of the versions %v; want 1, and %v", l.markers, l.saved, want)
	}
}

// A stream that got no snapshot is in the next round, although it has not changed.
func TestRoundAfterAnIncompleteOne(t *testing.T) {
	l := newRoundEnv(t)
	l.transaction("a", "b", "c", "d")
	l.p.limits.eventBytes = 1
	for l.p.isRoundDue(time.Now()) {
		l.transaction()
	}

	if len(l.saved) > 0 || l.markers > 0 {
		t.Fatalf("%d markers, and snapshots of %v, although all states are too large", l.markers, l.saved)
	}

	l.p.limits.eventBytes = 1 << 10
	l.restore()
	for l.p.isRoundDue(time.Now()) {
		l.transaction()
	}

	if len(l.saved) != 4 || l.markers != 1 {
		t.Errorf("got %d markers, and snapshots of %v, want 1 marker and 4 streams", l.markers, l.saved)
	}
}
