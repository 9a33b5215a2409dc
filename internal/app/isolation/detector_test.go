package isolation

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// isolatedSeconds runs a detector for two minutes, with one round in each second. It returns the first and the last
// second in which the process counted as isolated, or zeros.
func isolatedSeconds(observe func(second int) observation) (first, last int) {
	var d detector
	for second := 1; second <= 120; second++ {
		o := observe(second)
		o.began = time.Unix(int64(second), 0)
		o.ended = o.began
		if !d.observe(o) {
			continue
		}

		if first == 0 {
			first = second
		}

		last = second
	}

	return first, last
}

func TestDetector(t *testing.T) {
	// heartbeatUntil returns the heartbeat of a process that writes every three seconds, until a time.
	heartbeatUntil := func(until, second int) string { return strconv.Itoa(min(second, until) / 3) }
	for name, c := range map[string]struct {
		observe     func(second int) observation
		first, last int
	}{
		"only this process fails, for a minute": {
			observe: func(s int) observation { return observation{failed: s <= 60, heartbeat: heartbeatUntil(120, s)} },
			first:   6, last: 60,
		},
		"a general outage begins with a late heartbeat": {
			observe: func(s int) observation { return observation{failed: true, heartbeat: heartbeatUntil(3, s)} },
		},
		"a local fault becomes a general outage": {
			observe: func(s int) observation { return observation{failed: true, heartbeat: heartbeatUntil(30, s)} },
			first:   6, last: 49,
		},
		"single probes fail": {
			observe: func(s int) observation {
				return observation{failed: s%4 != 0, heartbeat: heartbeatUntil(120, s)}
			},
		},
		"the heartbeat cannot always be read": {
			observe: func(s int) observation { return observation{failed: true, heartbeat: []string{"", "7"}[s%2]} },
		},
		"no server responds": {
			observe: func(int) observation { return observation{failed: true, allFailed: true} },
			first:   11, last: 120,
		},
	} {
		t.Run(name, func(t *testing.T) {
			first, last := isolatedSeconds(c.observe)
			require.Equal(t, c.first, first, "the first second of the isolation")
			require.Equal(t, c.last, last, "the last second of the isolation")
		})
	}
}
