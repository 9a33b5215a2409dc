package reactors_test

import (
	"crypto/rand"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// startWithLargeCommands starts a reactor for 30 events, of which one causes commands with these sizes. The commands
// topic has the given max.message.bytes.
func startWithLargeCommands(t *testing.T, topicLimit, eventBytes int, sizes ...int) *reactors.Reactor {
	t.Helper()
	log := logtest.New(t, 1, "order", "customer")
	limit := []kadm.AlterConfig{{Name: "max.message.bytes", Value: new(strconv.Itoa(topicLimit))}}
	topic := topology.TopicsOf("", "customer").Commands
	_, err := kadm.NewClient(log.Admin).AlterTopicConfigs(t.Context(), limit, topic)
	require.NoError(t, err)
	log.Append(t, "order", paidOrders(0, 30)...)
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	cfg.EventBytes = eventBytes
	react := cfg.React
	cfg.React = func(e *event.Recorded) ([]reactors.Command, error) {
		caused, err := react(e)
		if e.Stream != "o-3" || len(caused) == 0 {
			return caused, err
		}

		caused = slices.Repeat(caused[:1], len(sizes))
		for i, size := range sizes {
			caused[i].Data = make([]byte, size)
			_, _ = rand.Read(caused[i].Data) // so that it cannot be compressed
		}

		return caused, nil
	}
	r, _ := start(t, cfg)
	return r
}

func TestACommandThatIsTooLargeDeadLettersOnlyItsEvent(t *testing.T) {
	t.Parallel()
	for setting, r := range map[string]*reactors.Reactor{
		"max.message.bytes":     startWithLargeCommands(t, 20_000, 0, 30_000),
		"processor.event_bytes": startWithLargeCommands(t, 4<<20, 0, 2<<20),
	} {
		poll.Until(t, "the other commands are sent", func() bool { return r.Status().Commands == 29 })
		poll.Until(t, "there is a dead letter", func() bool { return len(listDeadLetters(t, r)) == 1 })
		require.Contains(t, listDeadLetters(t, r)[0].Error, setting)
	}
}

func TestCommandsWithinTheLimitsAreSent(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		topicLimit, eventBytes int
		sizes                  []int
	}{
		"together above the topic's limit": {20_000, 0, []int{15_000, 15_000}},
		"above 1 MB":                       {4 << 20, 2 << 20, []int{2 << 20, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			r := startWithLargeCommands(t, test.topicLimit, test.eventBytes, test.sizes...)

			poll.Until(t, "the events are processed", func() bool { return r.Status().Commands >= 29 })
			require.Empty(t, listDeadLetters(t, r))
			poll.Until(t, "all commands are sent", func() bool { return r.Status().Commands == 31 })
		})
	}
}
