//go:build integration || full

package clients_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const (
	accepted  = "accepted"
	malformed = "invalid malformed_command"
)

// position locates a command in its topic.
type position struct {
	partition int32
	offset    int64
}

// result is an outcome or an event, as kcat has read it.
type result struct {
	command position
	// outcome has the form of command.want. It is empty for an event.
	outcome string
}

// check requires that each committed command has taken effect once, and that nothing else has.
func (s *shop) check(t *testing.T) {
	t.Helper()
	s.awaitMarkers(t)
	s.checkOutcomes(t)
	s.checkEvents(t)
	s.Must(t, "verify")
	s.Must(t, "compare", "order")
}

// awaitMarkers waits for the end of the processor's transactions, whose markers reach the partitions one by one.
func (s *shop) awaitMarkers(t *testing.T) {
	t.Helper()
	topics := []string{s.Topic("order.outcomes"), s.Topic("order.events")}
	ends, err := s.admin.ListEndOffsets(t.Context(), topics...)
	require.NoError(t, err)
	require.NoError(t, ends.Error())

	poll.Within(t, harness.Timeout, "the transactions have ended", func() bool {
		stable, err := s.admin.ListCommittedOffsets(t.Context(), topics...)
		require.NoError(t, err)
		for topic, partitions := range ends {
			for partition, end := range partitions {
				if stable[topic][partition].Offset < end.Offset {
					return false
				}
			}
		}

		return true
	})
}

// checkOutcomes requires the expected outcome for each committed command, once, and no other outcome.
func (s *shop) checkOutcomes(t *testing.T) {
	t.Helper()
	outcomes := map[position][]string{}
	for _, r := range s.readResults(t, "order.outcomes") {
		outcomes[r.command] = append(outcomes[r.command], r.outcome)
	}

	var problems []string
	var total, lost int
	for _, d := range s.sent {
		wrong := map[string]int{}
		for i, c := range d.commands {
			at := position{d.partition, d.first + int64(i)}
			got := outcomes[at]
			delete(outcomes, at)

			var want []string
			if d.transaction != aborted {
				want = []string{c.want}
				total++
			}

			if len(got) < len(want) {
				lost++
			}

			if !slices.Equal(got, want) {
				wrong[fmt.Sprintf("the outcomes %q, want %q", got, want)]++
			}
		}

		for _, problem := range slices.Sorted(maps.Keys(wrong)) {
			problems = append(problems, fmt.Sprintf("%v: %d commands have %s", d, wrong[problem], problem))
		}
	}

	if len(outcomes) > 0 {
		problems = append(problems, fmt.Sprintf("%d offsets have an outcome, but no command", len(outcomes)))
	}

	if len(problems) > 0 {
		t.Fatalf("%d of %d committed commands have no outcome\n%s", lost, total, strings.Join(problems, "\n"))
	}
}

// checkEvents requires one event for each accepted command, and for each event a row of the history and an order.
func (s *shop) checkEvents(t *testing.T) {
	t.Helper()
	want := map[position]int{}
	for _, d := range s.sent {
		for i, c := range d.commands {
			if c.want == accepted && d.transaction != aborted {
				want[position{d.partition, d.first + int64(i)}] = 1
			}
		}
	}

	events := map[position]int{}
	for _, r := range s.readResults(t, "order.events") {
		events[r.command]++
	}

	require.Equal(t, want, events, "the number of events of each command")

	conn, err := s.SQL(t.Context())
	require.NoError(t, err)
	defer conn.Close(t.Context())
	for _, view := range []string{"history_events", "orders"} {
		poll.Eventually(t, harness.Timeout, view+" has a row for each event", func() error {
			var count int
			if err := conn.QueryRow(t.Context(), "SELECT count(*) FROM "+view).Scan(&count); err != nil {
				return err
			}
			if count != len(events) {
				return fmt.Errorf("it has %d rows, want %d", count, len(events))
			}

			return nil
		})
	}

	rows, err := conn.Query(t.Context(), "SELECT partition, command_offset FROM history_events")
	require.NoError(t, err)

	history := map[position]int{}
	var at position
	_, err = pgx.ForEachRow(rows, []any{&at.partition, &at.offset}, func() error {
		history[at]++
		return nil
	})
	require.NoError(t, err)
	require.Equal(t, events, history, "the number of rows of each command")
}

// readResults reads the committed outcomes or events with kcat, which shares no code with cqrsflow.
func (s *shop) readResults(t *testing.T, topic string) (results []result) {
	t.Helper()
	output := workspace{}.run(t, "kcat", "-C", "-q", "-e", "-b", s.Brokers, "-t", s.Topic(topic),
		"-X", "isolation.level=read_committed", "-f", `partition=%p,%h\n`)
	for line := range strings.Lines(output) {
		fields := map[string]string{}
		for field := range strings.SplitSeq(strings.TrimSpace(line), ",") {
			name, value, _ := strings.Cut(field, "=")
			fields[name] = value
		}

		partition, err := strconv.ParseInt(fields["partition"], 10, 32)
		require.NoError(t, err, line)
		offset, err := strconv.ParseInt(fields["ce_commandoffset"], 10, 64)
		require.NoError(t, err, line)

		outcome := strings.TrimSpace(fields["cqrs-outcome"] + " " + fields["cqrs-code"])
		results = append(results, result{command: position{int32(partition), offset}, outcome: outcome})
	}

	return results
}
