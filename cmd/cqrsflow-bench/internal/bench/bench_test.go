//go:build integration || full

package bench

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
)

// kafka starts a broker for the test, and checks at the end that nothing is left on it.
func kafka(t *testing.T) []kgo.Opt {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.BrokerConfigs(map[string]string{
		"group.initial.rebalance.delay.ms": "0",
	}))
	if err != nil {
		t.Fatal(err)
	}

	kafkaserver.LimitByPartition(c)
	t.Cleanup(c.Close)
	opts := []kgo.Opt{kgo.SeedBrokers(c.ListenAddrs()...)}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		defer cl.Close()
		topics, err := kadm.NewClient(cl).ListTopics(context.Background())
		if err != nil || len(topics.Names()) > 0 {
			t.Errorf("leftover topics: %v, %v", topics.Names(), err)
		}

		groups, err := kadm.NewClient(cl).ListGroups(context.Background())
		if err != nil || len(groups.Groups()) > 0 {
			t.Errorf("leftover groups: %v, %v", groups.Groups(), err)
		}
	})
	return opts
}

// quiet returns a Run that counts the calls of Progress.
func quiet(steps *atomic.Int64) Run {
	return Run{Logger: slog.New(slog.DiscardHandler), Progress: func(string, int, int) { steps.Add(1) }}
}

func tiny(t *testing.T, steps *atomic.Int64) Commands {
	return Commands{Run: quiet(steps), Kafka: kafka(t), Count: 600, Partitions: 2, Limit: time.Minute}
}

// checkReport checks what is true for all reports, and their form in JSON.
func checkReport(t *testing.T, r *Report, name string, inputs map[string]any) {
	t.Helper()
	if r.Bench != name {
		t.Errorf("the report is about %q, want %q", r.Bench, name)
	}

	for _, f := range []Figures{r.Ours, r.Bare} {
		latency := f.P50Ms > 0 && f.P50Ms <= f.P99Ms && f.P99Ms <= f.P999
		if (f.Rate > 0) == latency {
			t.Errorf("figures %+v: either a rate or percentiles", f)
		}
	}

	if r.Ratio <= 0 {
		t.Errorf("ratio %v", r.Ratio)
	}

	text, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}

	var back map[string]any
	if err := json.Unmarshal(text, &back); err != nil {
		t.Fatal(err)
	}

	for _, field := range []string{"bench", "inputs", "ours", "bare", "ratio"} {
		if back[field] == nil {
			t.Errorf("no %s in %s", field, text)
		}
	}

	for k, want := range inputs {
		if got := back["inputs"].(map[string]any)[k]; got != want {
			t.Errorf("input %s is %v, want %v", k, got, want)
		}
	}

	var table strings.Builder
	if err := r.Table(&table); err != nil || strings.Count(table.String(), "\n") != 4 {
		t.Errorf("table: %v\n%s", err, table.String())
	}
}

func TestCommands(t *testing.T) {
	var steps atomic.Int64
	r, err := RunCommands(t.Context(), tiny(t, &steps))
	if err != nil {
		t.Fatal(err)
	}

	checkReport(t, r, "commands", map[string]any{"commands": 600.0})
	if r.Ours.Rate == 0 || steps.Load() == 0 {
		t.Errorf("%+v after %d steps", r.Ours, steps.Load())
	}
}

func TestOneCommandInFlight(t *testing.T) {
	var steps atomic.Int64
	c := tiny(t, &steps)
	c.Latency = 20
	r, err := RunCommands(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}

	checkReport(t, r, "commands-latency", map[string]any{"samples": 20.0, "inFlight": 1.0})
}

// Every command is signed by a user. If one is denied, the benchmark fails.
func TestGuardedCommands(t *testing.T) {
	var steps atomic.Int64
	c := tiny(t, &steps)
	c.Latency, c.Guarded = 20, true
	r, err := RunCommands(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}

	checkReport(t, r, "commands-latency", map[string]any{"guarded": true})
}

func TestCommandsAtARate(t *testing.T) {
	var steps atomic.Int64
	c := tiny(t, &steps)
	c.Rate, c.Count = 400, 200
	r, err := RunCommands(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}

	checkReport(t, r, "commands-latency", map[string]any{"rate": 400.0, "commands": 200.0})
}

func TestCommandsAreCutShortByTheLimit(t *testing.T) {
	var steps atomic.Int64
	c := tiny(t, &steps)
	c.Count = 100_000_000
	c.Rounds = 1
	c.Limit = 8 * time.Second
	r, err := RunCommands(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}

	checkReport(t, r, "commands", nil)
	if n := r.Inputs["commands"].(int); n <= 0 || n >= c.Count {
		t.Errorf("%d commands were measured", n)
	}
}

func TestUnreachableKafka(t *testing.T) {
	c := Commands{
		Run:   Run{Logger: slog.New(slog.DiscardHandler)},
		Kafka: []kgo.Opt{kgo.SeedBrokers("127.0.0.1:1"), kgo.RequestRetries(0), kgo.RetryTimeout(time.Second)},
	}
	if r, err := RunCommands(t.Context(), c); err == nil {
		t.Errorf("%+v", r)
	}
}

func TestMedian(t *testing.T) {
	for _, c := range []struct {
		rates []float64
		want  float64
	}{{nil, 0}, {[]float64{7}, 7}, {[]float64{9, 1, 2}, 2}, {[]float64{4, 1, 2, 100}, 3}} {
		if got := median(c.rates); got != c.want {
			t.Errorf("median of %v: %v, want %v", c.rates, got, c.want)
		}
	}
}

func TestPercentiles(t *testing.T) {
	var took []time.Duration
	for i := range 1000 {
		took = append(took, time.Duration(1000-i)*time.Millisecond)
	}

	if got := percentiles(took); got != (Figures{P50Ms: 501, P99Ms: 991, P999: 1000}) {
		t.Errorf("%+v", got)
	}
}

// The clock starts with the first transaction after the state is steady.
func TestStopwatch(t *testing.T) {
	var s stopwatch
	s.transaction(100, time.Hour, false)
	s.transaction(100, time.Second, true)
	if s.counted != 0 || s.steady.IsZero() {
		t.Fatalf("%+v", s)
	}

	if got, want := s.rate(), 200/3600.0; got > want+1 {
		t.Errorf("too few were counted, so all should be: %v commands/s", got)
	}

	s.transaction(300, time.Second, false)
	s.steady = s.last.Add(-2 * time.Second)
	if got := s.rate(); got != 150 {
		t.Errorf("%v commands/s, want 150", got)
	}
}
