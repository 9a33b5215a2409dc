//go:build integration || full

package contract_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// newBacklogSystem starts a system that has only one consumer of the contract.
func newBacklogSystem(t testing.TB, only consumer) *system {
	s := newStoppedSystem(t)
	s.Settings = append(s.Settings, "CQRSFLOW_PARTITIONS=4")
	s.without = []string{"webhooks", "other_topic"}
	for _, c := range allConsumers {
		if c != only {
			s.without = append(s.without, c.name)
		}
	}

	s.usePrefix("backlog")
	s.must(t, "topology", "apply")
	s.start()
	s.awaitIdle(t, only)
	return s
}

func numberedInputs(count int) (inputs []string) {
	for number := range count {
		inputs = append(inputs, fmt.Sprint("input-", number))
	}

	return inputs
}

// feedMany gives a consumer a record or a booking for each input.
func (s *system) feedMany(c consumer, inputs []string) {
	if c == inbound {
		var records []*kgo.Record
		for _, input := range inputs {
			records = append(records, &kgo.Record{Topic: inboundTopic, Key: []byte(input), Value: []byte("paid")})
		}

		require.NoError(s.t, s.kafka.ProduceSync(s.t.Context(), records...).FirstErr())
		return
	}

	for batch := range slices.Chunk(inputs, 1000) {
		var lines strings.Builder
		for _, input := range batch {
			fmt.Fprintf(&lines, `{"aggregate": "booking", "id": %q, "command": "book", "data": {"guestId": "g"}}`+"\n", input)
		}

		resp := s.Do(s.t, http.MethodPost, "/v1/commands", lines.String(), "Content-Type: application/x-ndjson")
		require.Equal(s.t, http.StatusOK, resp.Status, resp.String())
	}

	s.awaitStatus(s.t, "history", "it has read all", func(got status) bool { return got.Lag == 0 })
}

// countInputs returns the number of inputs for which a function has been called.
func (f *functions) countInputs() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.calls)
}

// BenchmarkBacklog measures how fast a consumer handles a backlog with one input for each stream. Its function makes an
// HTTP call, and may then send a command. Run it with -benchtime=1x.
func BenchmarkBacklog(b *testing.B) {
	for _, variant := range []struct {
		name     string
		consumer consumer
		behavior string
	}{
		{"inbound", inbound, succeed},
		{"retrying-command", retrying, succeed},
		{"retrying-call", retrying, skip},
		{"plain-command", subscriber, succeed},
		{"plain-call", subscriber, skip},
	} {
		b.Run(variant.name, func(b *testing.B) {
			s := newBacklogSystem(b, variant.consumer)
			s.functions.behave(variant.consumer.name, variant.behavior)
			b.ReportMetric(s.measureRate(variant.consumer), "inputs/s")
		})
	}
}

// measureRate returns the inputs per second, from the first call until the backlog or the time ends.
func (s *system) measureRate(c consumer) float64 {
	const backlog, maxDuration = 30_000, 8 * time.Second
	s.must(s.t, "consumer", "pause", c.name)
	s.feedMany(c, numberedInputs(backlog))
	s.post(s.t, "/v1/pipeline/"+c.name+"/resume", "")
	require.Eventually(s.t, func() bool { return s.functions.countInputs() > 0 }, harness.Timeout, time.Millisecond)

	began := time.Now()
	hasEnded := func() bool { return s.functions.countInputs() == backlog || time.Since(began) > maxDuration }
	require.Eventually(s.t, hasEnded, harness.Timeout, 10*time.Millisecond)
	return float64(s.functions.countInputs()) / time.Since(began).Seconds()
}
