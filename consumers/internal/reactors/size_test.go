package reactors_test

import (
	"crypto/rand"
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

func TestACommandThatKafkaRefusesDeadLettersOnlyItsEvent(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	limit := []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("20000")}}
	topic := topology.TopicsOf("", "customer").Commands
	_, err := kadm.NewClient(log.Admin).AlterTopicConfigs(t.Context(), limit, topic)
	require.NoError(t, err)
	log.Append(t, "order", paidOrders(0, 30)...)
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	react := cfg.React
	cfg.React = func(e *event.Recorded) ([]reactors.Command, error) {
		caused, err := react(e)
		if e.Stream == "o-3" && len(caused) > 0 {
			caused[0].Data = make([]byte, 30_000)
			_, _ = rand.Read(caused[0].Data) // so that it cannot be compressed
		}

		return caused, err
	}
	r, _ := start(t, cfg)

	poll.Until(t, "the other commands are sent", func() bool { return r.Status().Commands == 29 })
	poll.Until(t, "there is a dead letter", func() bool { return len(listDeadLetters(t, r)) == 1 })
	require.Contains(t, listDeadLetters(t, r)[0].Error, "max.message.bytes")
}
