package harness

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// ResumeAfterLoss has the effect of `consumer resume --all --yes`, but needs no running process.
func (s *System) ResumeAfterLoss(t testing.TB) {
	t.Helper()
	client := s.Kafka(t)
	var state *consumerstate.State
	poll.Eventually(t, Timeout, "the pauses can be read despite broker faults", func() (err error) {
		state, err = consumerstate.New(client, nil, s.Prefix).Read(t.Context())
		return err
	})

	for name, pause := range state.Pauses {
		if pause.Automatic {
			paused := consumerstate.PauseRecord(s.Prefix, name, pause)
			removal := &kgo.Record{Topic: paused.Topic, Key: paused.Key}
			require.NoError(t, client.ProduceSync(t.Context(), removal).FirstErr())
		}
	}
}
