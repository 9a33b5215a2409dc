package logtest_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

// batchCounter counts the fetched batches that have a given number of records.
type batchCounter struct {
	records int
	count   atomic.Int32
}

func (c *batchCounter) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	if batch.NumRecords == c.records {
		c.count.Add(1)
	}
}

func TestAppendWritesOneBatchToAPartition(t *testing.T) {
	t.Parallel()
	const transactions, events = 10, 1000
	commands := make([]logtest.Command, events)
	for i := range commands {
		commands[i] = logtest.Raw("o-1", "order.v1.OrderPaid", nil)
	}

	log := logtest.New(t, 1, "order")
	for range transactions {
		log.Append(t, "order", commands...)
	}

	whole := &batchCounter{records: events}
	topic := topology.TopicsOf("", "order").Events
	consumer, err := kafkaclient.New(append(log.Client(), kgo.ConsumeTopics(topic), kgo.WithHooks(whole))...)
	require.NoError(t, err)
	defer consumer.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for read := 0; read < transactions*events; {
		fetches := consumer.PollFetches(ctx)
		require.NoError(t, fetches.Err())
		read += fetches.NumRecords()
	}

	assert.EqualValues(t, transactions, whole.count.Load())
}
