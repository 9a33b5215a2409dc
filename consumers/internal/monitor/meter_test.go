package monitor

import (
	"fmt"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestMeterReportsTheLastMinute(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	m := meter{Now: func() time.Time { return now }}
	if n := m.Of("order"); n.Commands != 0 || n.P99 != 0 {
		t.Errorf("before the first command: %+v, want zeros", n)
	}

	for i := range 100 { // 100 commands in ten seconds, of which every tenth is rejected
		now = time.Unix(1_800_000_000+int64(i/10), 0)
		o := wire.Outcome{
			Aggregate: "order",
			CommandID: fmt.Sprint(i),
			Kind:      event.Accepted,
			State:     []byte("large"),
			Events:    make([]event.Ref, 2),
		}
		if i%10 == 0 {
			o.Kind, o.Events = event.Rejected, nil
		}

		m.Decided(o)
		m.Took("order", time.Duration(i+1)*time.Millisecond)
	}

	now = now.Add(time.Second)
	n := m.Of("order")
	if n.Commands != 10 || n.Events < 17.9 || n.Events > 18.1 || n.Refused != 10 || n.P50 != 51*time.Millisecond ||
		n.P99 != 100*time.Millisecond {
		t.Errorf("got %+v, want 10 commands/s, 18 events/s, 10 refused, P50 51ms and P99 100ms", n)
	}

	if last := n.Minute[len(n.Minute)-10:]; n.Minute[0] != 0 || last[0] != 18 || last[9] != 18 {
		t.Errorf("events by second: %v, want 0 at first and 18 in the last ten seconds", n.Minute)
	}

	if len(n.LatestRefused) != maxRefused || n.LatestRefused[0].CommandID != "90" ||
		n.LatestRefused[0].State != nil {
		t.Errorf("refusals: %+v, want the latest first, without states", n.LatestRefused)
	}

	if n := m.Of("customer"); n.Commands != 0 {
		t.Errorf("another name: %+v, want no commands", n)
	}

	now = now.Add(2 * time.Minute)
	if n := m.Of("order"); n.Commands != 0 || n.Refused != 0 || n.P99 != 0 ||
		len(n.LatestRefused) != maxRefused {
		t.Errorf("two minutes later: %+v, want zeros, but the latest refusals", n)
	}
}

// The meter keeps only the latest durations, so its memory does not grow with the traffic.
func TestOnlyTheLatestAreKept(t *testing.T) {
	var m meter
	for range 3 * maxSamples {
		m.Took("x", time.Hour)
	}

	for range maxSamples {
		m.Took("x", time.Second)
	}

	if n := m.Of("x"); n.P99 != time.Second || len(m.byName["x"].samples) != maxSamples {
		t.Errorf("got %+v from %d samples, want a P99 of 1s from maxSamples samples", n, len(m.byName["x"].samples))
	}
}
