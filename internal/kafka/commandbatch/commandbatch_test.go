package commandbatch

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The tests of package partitionlog read all kinds of batches through this package.

// compress returns the records as a batch without its header.
func compress(t *testing.T, records ...kmsg.Record) []byte {
	t.Helper()
	var encoded []byte
	for _, record := range records {
		record.Length = int32(len(record.AppendTo(nil)) - 1)
		encoded = record.AppendTo(encoded)
	}

	compressor, err := kgo.DefaultCompressor(kgo.ZstdCompression())
	require.NoError(t, err)
	compressed, _ := compressor.Compress(new(bytes.Buffer), encoded)
	return compressed
}

func TestReadHasRoomForTheLargestCommand(t *testing.T) {
	const size = 2 * minRecordLimit
	batch := compress(t, kmsg.Record{Value: make([]byte, size)})
	var read int
	require.NoError(t, Read(batch, kgo.CodecZstd, 1, size, func(fields []byte, refusal string) error {
		require.Empty(t, refusal)
		read = len(fields)
		return nil
	}))
	require.Greater(t, read, size)
}

func TestConsumerDoesNotDecodeLargeBatches(t *testing.T) {
	for name, batch := range map[string][]byte{
		"bytes":   compress(t, kmsg.Record{Value: make([]byte, maxBatch)}),
		"records": compress(t, slices.Repeat([]kmsg.Record{{}}, maxBatch/recordBytes)...),
		"headers": compress(t, kmsg.Record{Headers: make([]kmsg.Header, maxBatch/headerBytes)}),
		"damaged": []byte("not zstd"),
	} {
		_, err := new(responseLimiter).Decompress(batch, kgo.CodecZstd)
		require.Equal(t, kgo.ErrMaxDecompress, err, name)
	}
}

// The client keeps the records that it has decoded, and says where it has stopped.
func TestConsumerStopsWhenAResponseIsFull(t *testing.T) {
	const batches, size = 12, 7 << 20
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	require.NoError(t, err)
	defer cluster.Close()
	client, err := kgo.NewClient(append(ClientOptions(), kgo.SeedBrokers(cluster.ListenAddrs()...),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(2*size))...)
	require.NoError(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for range batches {
		require.NoError(t, client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: make([]byte, size)}).FirstErr())
	}

	client.AddConsumeTopics("t")
	fetches := client.PollFetches(ctx)
	var stopped *kgo.ErrDecompressTooLarge
	require.ErrorAs(t, fetches.Err(), &stopped)
	require.EqualValues(t, fetches.NumRecords(), stopped.Offset)
	require.LessOrEqual(t, fetches.NumRecords()*size, maxResponse+size)
}
