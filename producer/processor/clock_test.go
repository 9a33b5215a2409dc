package processor

import (
	"sync/atomic"
	"testing"
	"time"
)

// skewed returns an option for a clock that is off by the nanoseconds in by.
func skewed(by *atomic.Int64) func(*Config) {
	return func(c *Config) { c.Clock = func() time.Time { return time.Now().Add(time.Duration(by.Load())) } }
}

// Recorded times do not go back within a partition: not in another stream, and not under another owner, whether that
// has the store or restores it.
func TestClockGoesBack(t *testing.T) {
	l := newLab(t, 1)
	var skew atomic.Int64
	_, stop := l.process(skewed(&skew))
	p := l.publisher()
	last := l.do(p, command("a", "deposit"), amount(1)).RecordedTime
	skew.Store(-int64(time.Hour))
	for _, stream := range []string{"a", "b", "restarted", "restored"} {
		if len(stream) > 1 {
			stop()
			if stream == "restored" {
				l.dir = t.TempDir()
			}

			_, stop = l.process(skewed(&skew))
		}

		if at := l.do(p, command(stream, "deposit"), amount(1)).RecordedTime; at.Before(last) {
			t.Errorf("%s is recorded %v, after %v", stream, at, last)
		}
	}

	if events := l.events()["b"]; len(events) != 1 || events[0].RecordedTime.Before(last) {
		t.Errorf("%+v", events)
	}
}

// A clock that was years ahead leaves its time only in the streams that it has touched.
func TestWrongClockPoisonsNoPartition(t *testing.T) {
	l := newLab(t, 1)
	var skew atomic.Int64
	_, stop := l.process(skewed(&skew))
	p := l.publisher()
	skew.Store(int64(70 * 365 * 24 * time.Hour))
	wrong := l.do(p, command("a", "deposit"), amount(1)).RecordedTime
	skew.Store(0)
	for _, stream := range []string{"b", "c"} {
		if at := l.do(p, command(stream, "deposit"), amount(1)).RecordedTime; at.After(time.Now()) {
			t.Errorf("%s is recorded %v", stream, at)
		}

		if at := l.do(p, command("a", "deposit"), amount(1)).RecordedTime; at.Before(wrong) {
			t.Errorf("within its stream, the time has gone back to %v", at)
		}

		stop()
		l.dir = t.TempDir()
		_, stop = l.process()
	}
}

func TestReactionIsRecordedAfterItsCause(t *testing.T) {
	l := newLab(t, 1)
	l.process()
	p := l.publisher()
	c := command("a", "deposit")
	c.After = time.Now().AddDate(70, 0, 0)
	if at := l.do(p, c, amount(1)).RecordedTime; at.After(time.Now()) {
		t.Errorf("a cause from a wrong clock has moved the time to %v", at)
	}

	c.After = time.Now().Add(50 * time.Second).Truncate(time.Microsecond)
	if at := l.do(p, c, amount(1)).RecordedTime; !at.After(c.After) {
		t.Errorf("recorded %v, its cause %v", at, c.After)
	}
}
