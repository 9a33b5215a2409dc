package replay_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/replay"
)

func candidateOf(name string) func(*replay.Config) {
	return func(c *replay.Config) { c.Candidate = name }
}

// onPay returns a decide function that calls f for payments, and the default variant for all other commands.
func onPay(f decide) decide {
	return func(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
		if _, ok := c.Body.(*orderv1.PayOrder); ok {
			return f(c, s)
		}

		return decideDefault(c, s)
	}
}

// The comparison ends and reports the problem if a version rejects, fails, panics, hangs or is nondeterministic.
func TestBadVersions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2)
	release := make(chan struct{}) // ends the abandoned goroutines with the test
	t.Cleanup(func() { close(release) })
	var calls atomic.Int64
	typ := orders(t, map[string]decide{
		"strict": onPay(func(decidertest.Command, *orderv1.OrderState) ([]proto.Message, error) {
			return nil, event.Reject("closed", "we are closed")
		}),
		"lenient": onPay(func(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
			if events, err := decideDefault(c, s); err == nil {
				return events, nil
			}

			return nil, nil
		}),
		"renamed": onPay(func(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
			events, err := decideDefault(c, s)
			if err != nil {
				err = event.Reject("paid_before", "no")
			}

			return events, err
		}),
		"panics": onPay(func(decidertest.Command, *orderv1.OrderState) ([]proto.Message, error) {
			panic("out of paper")
		}),
		"broken": onPay(func(decidertest.Command, *orderv1.OrderState) ([]proto.Message, error) {
			return nil, fmt.Errorf("cannot parse %q", "1815-12-10")
		}),
		"alien": onPay(func(decidertest.Command, *orderv1.OrderState) ([]proto.Message, error) {
			return []proto.Message{&orderv1.PayOrder{}}, nil // not an event
		}),
		"fickle": onPay(func(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
			events, err := decideDefault(c, s)
			if err == nil && calls.Add(1)%2 == 0 { // like the random order of a map, but reliably different
				events[0].(*orderv1.OrderPaid).Units++
			}

			return events, err
		}),
		"loops": onPay(func(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
			if c.Stream == "o-7" {
				<-release
			}

			return decideDefault(c, s)
		}),
	})
	const n = 40
	f.writeHistory(typ, n)

	kinds := func(r *replay.Report) (out []string) {
		for _, d := range r.Differences {
			out = append(out, fmt.Sprintf("%s %s/%s %d", d.Kind, d.Control, d.Candidate, d.Count))
		}

		slices.Sort(out)
		return out
	}
	const paid, again = "order.v1.OrderPaid", order.CodeAlreadyPaid
	for name, want := range map[string][]string{
		"strict":  {"accepted_rejected " + paid + "/closed 40", "code " + again + "/closed 40"},
		"lenient": {"rejected_accepted " + again + "/nothing 40"},
		"renamed": {"code " + again + "/paid_before 40"},
		"panics":  {"panic " + paid + "/panic 40", "panic " + again + "/panic 40"},
		"broken":  {"accepted_rejected " + paid + "/internal 40", "code " + again + "/internal 40"},
		"alien":   {"accepted_rejected " + paid + "/internal 40", "code " + again + "/internal 40"},
	} {
		t.Run(name, func(t *testing.T) {
			r := f.run(typ, candidateOf(name))
			if got := kinds(r); !slices.Equal(got, want) {
				t.Errorf("%q, want %q", got, want)
			}
			assert.Equal(t, int64(3*n), r.Commands)
			assert.Equal(t, int64(3*n), r.Agree+r.Differ)
			assert.True(t, r.Deterministic)
			assert.Zero(t, r.Versions[1].Nondeterministic)

			if wantPanics := map[bool]int64{true: 2 * n}[name == "panics"]; r.Versions[1].Panics != wantPanics {
				t.Errorf("%d panics, want %d", r.Versions[1].Panics, wantPanics)
			}
		})
	}

	t.Run("panic is shown", func(t *testing.T) {
		r := f.run(typ, candidateOf("panics"))
		e := r.Versions[1].Examples["panic"]
		require.NotNil(t, e)
		assert.Equal(t, "panicked", e.Candidate.Outcome)
		assert.Equal(t, "out of paper", e.Candidate.Message)
	})
	t.Run("an error is shown without quoted values", func(t *testing.T) {
		report, err := json.Marshal(f.run(typ, candidateOf("broken")))
		require.NoError(t, err)
		assert.Contains(t, string(report), "cannot parse")
		assert.NotContains(t, string(report), "1815-12-10")
	})
	t.Run("examples have no bodies if the log has personal data", func(t *testing.T) {
		for _, isPersonal := range []bool{false, true} {
			log := *typ
			log.Personal = isPersonal
			e := f.run(&log, candidateOf("panics")).Versions[1].Examples["panic"]
			if (e.Command == nil) != isPersonal || (e.Control.Events[0].Data == nil) != isPersonal {
				t.Errorf("got the example %+v with Personal=%t, want bodies only without personal data", e, isPersonal)
			}
		}
	})
	t.Run("no threshold lets a broken version pass", func(t *testing.T) {
		for _, tc := range []struct {
			control, candidate string
			passed             bool
		}{
			{"v1", "panics", false},
			{"panics", "v1", true},
			{"v1", "fickle", false},
			{"fickle", "v1", false},
			{"v1", "renamed", true},
		} {
			r := f.run(typ, func(c *replay.Config) { c.Control, c.Candidate = tc.control, tc.candidate })
			r.Judge(replay.Thresholds{Diff: new(1.0)})
			if r.Verdict.Passed != tc.passed {
				t.Errorf("%s and %s: %+v", tc.control, tc.candidate, r.Verdict)
			}
		}
	})
	t.Run("fickle", func(t *testing.T) {
		r := f.run(typ, candidateOf("fickle"))
		assert.NotZero(t, r.Versions[1].Nondeterministic)
		assert.NotNil(t, r.Versions[1].Examples["nondeterministic"])
		assert.True(t, r.Deterministic)

		// If the control is nondeterministic, the table reports that.
		r = f.run(typ, func(c *replay.Config) { c.Control, c.Candidate = "fickle", "v1" })
		var text strings.Builder
		assert.NoError(t, r.Table(&text))
		assert.False(t, r.Deterministic)
		assert.Contains(t, text.String(), "fickle is NOT deterministic")
	})
	t.Run("loops", func(t *testing.T) {
		r := f.run(typ, candidateOf("loops"), func(c *replay.Config) { c.Workers = 1 })
		v := r.Versions[1]
		assert.Equal(t, int64(1), v.Stuck)
		require.NotNil(t, v.Examples["stuck"])
		assert.Equal(t, event.StreamKey("o-7"), v.Examples["stuck"].Stream)
		assert.Nil(t, r.Speed)

		if left := r.Skipped["version_left_behind"]; r.Commands+left != 3*n || r.Differ != 1 {
			t.Errorf("%d compared, %d left, %d differ", r.Commands, left, r.Differ)
		}

		r.Judge(replay.Thresholds{Diff: new(1.0)})
		if r.Verdict.Passed {
			t.Error("an incomplete comparison has passed")
		}
	})
	t.Run("the control loops", func(t *testing.T) {
		r := f.run(typ, func(c *replay.Config) {
			c.Control = "loops"
			c.Candidate = "v1"
			c.Workers = 1
		})
		if r.Versions[0].Stuck != 1 || r.Versions[1].Stuck != 0 {
			t.Errorf("got the versions %+v, want only the control to be stuck, once", r.Versions)
		}
	})
}

// With Diverge, a batch may end while the next command is being read. If a version does not finish then, it decides
// nothing more and is counted once.
func TestStuckVersionWithDiverge(t *testing.T) {
	f := newFixture(t, 1)
	release := make(chan struct{})
	t.Cleanup(func() { close(release) })
	typ := orders(t, map[string]decide{
		"loops": onPay(func(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
			if c.Stream == "o-2" {
				<-release
			}

			return decideDefault(c, s)
		}),
	})
	const n = 5
	f.writeHistory(typ, n)
	for i, names := range [][2]string{{"loops", "v1"}, {"v1", "loops"}} {
		cfg := f.config(typ, func(c *replay.Config) {
			c.Control = names[0]
			c.Candidate = names[1]
			c.Diverge = true
			c.Budget = 50 * time.Millisecond
		})
		ctx := f.context()
		ended := make(chan *replay.Report, 1)
		go func() {
			r, err := replay.Run(ctx, cfg)
			if err != nil {
				t.Error(err)
			}

			ended <- r
		}()
		select {
		case r := <-ended:
			if r != nil && (r.Versions[i].Stuck != 1 || r.Versions[1-i].Stuck != 0 || r.Differ != 1 ||
				!r.Deterministic) {
				t.Errorf("%v: %+v, %d differ, determinism %+v", names, r.Versions, r.Differ, r.Determinism)
			}
		case <-ctx.Done():
			t.Fatalf("%v: the comparison does not end", names)
		}
	}
}

// A control that decides differently than it did live is detected, even if its decisions are the same when they are
// repeated.
func TestAControlThatHasChanged(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.writeHistory(orders(t, nil), 5)
	typ := ordersWithDefault(t, onPay(func(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
		events, err := decideDefault(c, s)
		if err == nil && c.Stream == "o-3" {
			events[0].(*orderv1.OrderPaid).Units++
		}

		return events, err
	}))
	r := f.run(typ)
	require.False(t, r.Deterministic)
	require.Equal(t, int64(15), r.Determinism.Checked)
	require.Equal(t, int64(1), r.Determinism.Differ)
	require.Len(t, r.Determinism.Examples, 1)

	assert.Contains(t, tableOf(t, r), "v1 does NOT repeat its live decisions: 1 of 15")
	assert.NotContains(t, tableOf(t, r), "NOT deterministic")

	e := r.Determinism.Examples[0]
	assert.Equal(t, event.StreamKey("o-3"), e.Stream)
	assert.NotContains(t, string(e.Control.Events[0].Data), `"units":2`)
	assert.Contains(t, string(e.Candidate.Events[0].Data), `"units":2`)

	// v2 made no decisions live, so there is nothing to check it against.
	if r := f.run(typ, func(c *replay.Config) {
		c.Control, c.Candidate = "v2", "v1"
	}); !r.Deterministic || r.Determinism.Checked != 0 {
		t.Errorf("got %+v, want a deterministic control without checked decisions", r.Determinism)
	}
}
