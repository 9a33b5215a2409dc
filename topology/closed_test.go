package topology

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// publishSmallCommand writes a record with less content than any valid command has.
func publishSmallCommand(t *testing.T, top *Topology) error {
	t.Helper()
	command := &kgo.Record{
		Topic:   "cqrsflow.order.commands",
		Key:     []byte("1"),
		Headers: []kgo.RecordHeader{{Key: "ce_id", Value: []byte("1")}, {Key: "ce_type", Value: []byte("A")}},
	}
	return top.client.ProduceSync(testContext(t), command).FirstErr()
}

func TestCloseCommands(t *testing.T) {
	t.Parallel()
	top := New(startCluster(t), singleBroker, []string{"order"})
	apply(t, top)
	require.NoError(t, top.CloseCommands(testContext(t)))

	t.Run("Kafka rejects commands", func(t *testing.T) {
		assert.ErrorIs(t, publishSmallCommand(t, top), kerr.MessageTooLarge)
	})

	t.Run("Check reports the closed topic", func(t *testing.T) {
		actual, err := top.Check(testContext(t))
		require.NoError(t, err)
		assert.True(t, actual["order"].IsClosed)
	})

	t.Run("Verify finds a problem", func(t *testing.T) {
		findings, err := top.Verify(testContext(t))
		require.NoError(t, err)
		require.Len(t, findings, 1)
		assert.Equal(t, "problem: "+DescribeClosed("cqrsflow.order.commands"), findings[0].String())
	})

	t.Run("Apply leaves the topic closed", func(t *testing.T) {
		assert.Empty(t, apply(t, top).Changes)
		assert.ErrorIs(t, publishSmallCommand(t, top), kerr.MessageTooLarge)
	})

	t.Run("OpenCommands opens the topic", func(t *testing.T) {
		opened, err := top.OpenCommands(testContext(t))
		require.NoError(t, err)
		assert.Equal(t, []string{"cqrsflow.order.commands"}, opened)
		assert.NoError(t, publishSmallCommand(t, top))
	})
}

func TestCloseCommandsFailsIfTheSettingIsForbidden(t *testing.T) {
	t.Parallel()
	top := withForbiddenSettings(t, maxMessageBytes)
	apply(t, top)
	checkError(t, top.CloseCommands(testContext(t)), event.ErrConfig, "cqrsflow.order.commands", maxMessageBytes)
}
