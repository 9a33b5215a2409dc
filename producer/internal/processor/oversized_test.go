package processor

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// paddedDeposit returns the record of a valid command whose value has the given size.
func paddedDeposit(size, extraHeaders int) *kgo.Record {
	headers := []kgo.RecordHeader{{Key: "ce_type", Value: []byte("account.v1.deposit")}}
	return &kgo.Record{
		Topic:   accountTopics.Commands,
		Key:     []byte("a"),
		Value:   append(amount(1), bytes.Repeat([]byte(" "), size-len(amount(1)))...),
		Headers: append(headers, make([]kgo.RecordHeader, extraHeaders)...),
	}
}

func TestOversizedCommandsAreRefusedAndTheirNeighboursDecided(t *testing.T) {
	l := newTestEnv(t, 1)
	client, err := kgo.NewClient(append(slices.Clip(l.kafka), kgo.ProducerBatchCompression(kgo.ZstdCompression()),
		kgo.ProducerBatchMaxBytes(90<<20), kgo.ManualFlushing(), kgo.MaxBufferedRecords(200_000))...)
	require.NoError(t, err)
	defer client.Close()
	ctx := l.context(time.Minute)
	var end int64
	sendBatch := func(records ...*kgo.Record) {
		sent := kgo.AbortingFirstErrPromise(client)
		for _, record := range records {
			client.Produce(ctx, record, sent.Promise())
		}

		require.NoError(t, client.Flush(ctx))
		require.NoError(t, sent.Err())
		end += int64(len(records))
	}
	sendBatch(paddedDeposit(960_000, 0), paddedDeposit(960_001, 0), paddedDeposit(20<<20, 0),
		paddedDeposit(20, 1000), paddedDeposit(20, 999))
	const many = 2000 // together, they are too large for the consumer
	large := make([]*kgo.Record, many)
	for i := range large {
		large[i] = paddedDeposit(40_000, 0)
	}

	sendBatch(large...)

	l.startProcessor(func(c *Config) { c.Logger = quiet })
	outcome := l.do(l.publisher(), command("a", "deposit"), amount(1))
	require.Equal(t, event.Version(2+many+1), outcome.Version, "only the oversized commands are refused")
	outcomeRecords := l.committedRecords(accountTopics.Outcomes)
	require.Len(t, outcomeRecords, int(end)+1)
	var outcomes []byte
	for _, record := range outcomeRecords {
		outcomes = append(outcomes, record.Value...)
	}

	for _, reason := range []string{"value has 960001 bytes", "far more than", "1001 headers"} {
		require.Contains(t, string(outcomes), reason)
	}

	var offsets []int64
	span := partitionlog.Span{Topic: accountTopics.Commands, To: end}
	require.NoError(t, partitionlog.Read(ctx, client, span, nil, func(record *kgo.Record) error {
		offsets = append(offsets, record.Offset)
		return nil
	}))
	require.Len(t, offsets, int(end), "other readers see the same records")
}
