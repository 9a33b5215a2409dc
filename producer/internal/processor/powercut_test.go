package processor

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/tear"
	"github.com/cqrsflow/cqrsflow/topology"
)

// A power cut takes the last transaction from some topics, and from the local store.
func TestAPowerCutStopsAnOwnerWithoutAStore(t *testing.T) {
	t.Parallel()
	for _, lost := range tear.Subsets(accountTopics.Events, accountTopics.Outcomes) {
		t.Run(strings.Join(lost, "+"), func(t *testing.T) {
			l := newLossEnv(t)
			withoutStore := func(cfg *Config) { cfg.Dir = t.TempDir() }
			decide := func(op string) wire.Outcome {
				_, stop := l.startProcessor(withoutStore)
				defer stop()
				return l.do(l.publisher(), command("w", op), amount(60))
			}

			decide("deposit")
			var cuts []func()
			for _, topic := range lost {
				cuts = append(cuts, l.backUp(topic))
			}

			decide("withdraw")
			for _, cutBack := range cuts {
				cutBack()
			}

			p, stop := l.startProcessor(withoutStore)
			require.Contains(t, l.awaitStopped(p), "cqrsflow recover --lost "+lost[0]+"/0")
			stop()

			l.recover(lost[0] + "/0")
			assert.Equal(t, event.Accepted, decide("deposit").Kind)
		})
	}
}

func TestAReaderBeyondTheLogStopsThePartition(t *testing.T) {
	l := newLossEnv(t)
	p, _ := l.startProcessor(l.detectLosses, func(cfg *Config) { cfg.Truncations = l.top.Truncations })
	l.awaitServing(p)

	position := topology.ReadPosition{
		Aggregate: "account",
		LogID:     l.recorded[accountTopics.Events],
		Offset:    kadm.Offset{Topic: accountTopics.Events, At: 2, LeaderEpoch: -1},
	}
	require.NoError(t, l.top.ReportLosses(t.Context(), l.recorded, []topology.ReadPosition{position}))
	require.Contains(t, l.awaitStopped(p), "had read up to 2")

	l.writeAborted(2) // as if the records had come back
	l.awaitServing(p)
}

func TestAnIncompleteSearchKeepsTheEvidence(t *testing.T) {
	const complete, incomplete = true, false
	var evidence readerEvidence
	evidence.update([]topology.Loss{{Aggregate: "account", Partition: new(int32(3))}}, complete)
	evidence.update(nil, incomplete)
	assert.Error(t, evidence.check("account", 3))
	assert.NoError(t, evidence.check("account", 2), "another partition")
}
