package processor

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// skewed returns an option for a clock that is off by the nanoseconds in by.
func skewed(by *atomic.Int64) func(*Config) {
	return func(c *Config) { c.Clock.Local = func() time.Time { return time.Now().Add(time.Duration(by.Load())) } }
}

// Recorded times never decrease within a partition. This holds across streams, and for a new owner, whether it has the
// local store or restores it.
func TestClockGoesBack(t *testing.T) {
	l := newTestEnv(t, 1)
	var skew atomic.Int64
	_, stop := l.startProcessor(skewed(&skew))
	p := l.publisher()
	last := l.do(p, command("a", "deposit"), amount(1)).RecordedTime
	skew.Store(-int64(time.Hour))
	for _, stream := range []string{"a", "b", "restarted", "restored"} {
		if len(stream) > 1 {
			stop()
			if stream == "restored" {
				l.dir = t.TempDir()
			}

			_, stop = l.startProcessor(skewed(&skew))
		}

		if at := l.do(p, command(stream, "deposit"), amount(1)).RecordedTime; at.Before(last) {
			t.Errorf("%s was recorded at %v, want no earlier than %v", stream, at, last)
		}
	}

	if events := l.events()["b"]; len(events) != 1 || events[0].RecordedTime.Before(last) {
		t.Errorf("got %+v, want one event whose time has not gone back", events)
	}
}

// A clock that was years ahead affects only the streams that were written during that time.
func TestWrongClockPoisonsNoPartition(t *testing.T) {
	l := newTestEnv(t, 1)
	var skew atomic.Int64
	_, stop := l.startProcessor(skewed(&skew))
	p := l.publisher()
	skew.Store(int64(70 * 365 * 24 * time.Hour))
	wrong := l.do(p, command("a", "deposit"), amount(1)).RecordedTime
	skew.Store(0)
	for _, stream := range []string{"b", "c"} {
		if at := l.do(p, command(stream, "deposit"), amount(1)).RecordedTime; at.After(time.Now()) {
			t.Errorf("%s was recorded at %v, want a time that is not in the future", stream, at)
		}

		if at := l.do(p, command("a", "deposit"), amount(1)).RecordedTime; at.Before(wrong) {
			t.Errorf("within its stream, the time has gone back to %v", at)
		}

		stop()
		l.dir = t.TempDir()
		_, stop = l.startProcessor()
	}
}

// An event is recorded after its cause, unless the time of the cause is implausibly far in the future.
func TestReactionIsRecordedAfterItsCause(t *testing.T) {
	l := newTestEnv(t, 1)
	l.startProcessor()
	p := l.publisher()
	c := command("a", "deposit")
	c.After = time.Now().AddDate(70, 0, 0)
	if at := l.do(p, c, amount(1)).RecordedTime; at.After(time.Now()) {
		t.Errorf("a cause from a wrong clock has moved the time to %v", at)
	}

	c.After = time.Now().Add(50 * time.Second).Truncate(time.Microsecond)
	if at := l.do(p, c, amount(1)).RecordedTime; !at.After(c.After) {
		t.Errorf("recorded at %v, want after its cause at %v", at, c.After)
	}
}

func TestDeadlineTimeIsLimitedByTheBroker(t *testing.T) {
	received := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	command := &kgo.Record{Timestamp: received, Attrs: kgo.NewRecordAttrs(kgo.RecordAttrsOpts{TimestampType: 1})}
	hourLater := received.Add(time.Hour)

	require.Equal(t, received.Add(time.Second), deadlineTime(clock.Clock{}, command, received.Add(time.Second)))
	require.Equal(t, received.Add(wire.MaxClockSkew), deadlineTime(clock.Clock{}, command, hourLater),
		"the clock of the processor is ahead")
	advanced := clock.Clock{Shift: func(t time.Time) time.Time { return t.Add(time.Hour) }}
	require.Equal(t, hourLater, deadlineTime(advanced, command, hourLater), "a test has advanced the time")
}
