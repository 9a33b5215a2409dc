package partitionlog

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/kafka/commandbatch"
)

// This file has the fixture for tests that write batches byte by byte, as no client would.

const commandsTopic = "t.commands"

var codecs = map[string]kgo.CompressionCodec{
	"none":   kgo.NoCompression(),
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

// command returns a record with a key, an ID, and a value of the given size.
func command(key string, size int) kmsg.Record {
	return kmsg.Record{Key: []byte(key), Value: make([]byte, size), Headers: []kmsg.Header{{Key: "ce_id"}}}
}

// numbered gives the records consecutive offsets.
func numbered(records ...kmsg.Record) []kmsg.Record {
	for i := range records {
		records[i].OffsetDelta = int32(i)
	}

	return records
}

func encodeRecords(records []kmsg.Record) (encoded []byte) {
	for _, record := range records {
		record.Length = int32(len(record.AppendTo(nil)) - 1)
		encoded = record.AppendTo(encoded)
	}

	return encoded
}

// newBatch returns a batch of the records.
func newBatch(codec kgo.CompressionCodec, records ...kmsg.Record) kmsg.RecordBatch {
	return rawBatch(codec, len(records), encodeRecords(records))
}

// rawBatch returns a batch whose header claims a number of records.
func rawBatch(codec kgo.CompressionCodec, count int, records []byte) kmsg.RecordBatch {
	batch := kmsg.RecordBatch{
		Magic:                supportedMagic,
		PartitionLeaderEpoch: unknownEpoch,
		ProducerID:           -1,
		ProducerEpoch:        -1,
		FirstSequence:        -1,
		FirstTimestamp:       time.Now().UnixMilli(),
		MaxTimestamp:         time.Now().UnixMilli(),
		NumRecords:           int32(count),
		LastOffsetDelta:      int32(count - 1),
		Records:              records,
	}
	if compressor, _ := kgo.DefaultCompressor(codec); compressor != nil { // the codecs of the tests are valid
		compressed, codecType := compressor.Compress(new(bytes.Buffer), records)
		batch.Records = compressed
		batch.Attributes = int16(codecType)
	}

	return batch
}

func encodeBatch(batch kmsg.RecordBatch) []byte {
	batch.Length = int32(headerBytes - batchOverhead + len(batch.Records))
	encoded := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(encoded[checksumAt:], crc32.Checksum(encoded[checksummedFrom:], castagnoli))
	return encoded
}

// commandsLog is a broker with a commands topic of two partitions.
type commandsLog struct {
	t       *testing.T
	ctx     context.Context
	cluster *kfake.Cluster
	kafka   []kgo.Opt
	client  *kgo.Client
	// warnings counts the log lines of the pollers.
	warnings lineCounter
}

type lineCounter struct{ atomic.Int64 }

func (c *lineCounter) Write(line []byte) (int, error) {
	c.Add(1)
	return len(line), nil
}

func newCommandsLog(t *testing.T) *commandsLog {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, commandsTopic),
		kfake.BrokerConfigs(map[string]string{"message.max.bytes": "100000000"}))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	kafka := []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics()}
	return &commandsLog{t: t, ctx: ctx, cluster: cluster, kafka: kafka, client: newClient(t, kafka)}
}

// write appends batches to a partition.
func (l *commandsLog) write(partition int32, batches ...kmsg.RecordBatch) {
	l.t.Helper()
	for _, batch := range batches {
		req := kmsg.NewPtrProduceRequest()
		req.Acks = -1
		req.Topics = []kmsg.ProduceRequestTopic{{
			Topic:      commandsTopic,
			TopicID:    l.cluster.TopicInfo(commandsTopic).TopicID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: encodeBatch(batch)}},
		}}
		resp, err := req.RequestWith(l.ctx, l.client)
		require.NoError(l.t, err)
		require.Zero(l.t, resp.Topics[0].Partitions[0].ErrorCode)
	}
}

// writeKeys appends a batch for each key.
func (l *commandsLog) writeKeys(partition int32, keys ...string) {
	l.t.Helper()
	for _, key := range keys {
		l.write(partition, newBatch(codecs["zstd"], command(key, 2)))
	}
}

// newPoller returns a poller that reads both partitions from offset 0.
func (l *commandsLog) newPoller(options ...kgo.Opt) *Poller {
	l.t.Helper()
	starts := map[int32]kgo.Offset{0: kgo.NewOffset().At(0), 1: kgo.NewOffset().At(0)}
	poller, err := NewPoller(PollerConfig{
		Kafka: l.kafka,
		Consumer: append(options, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{commandsTopic: starts}),
			kgo.FetchMaxWait(100*time.Millisecond)),
		MaxCommand: 1 << 20,
		Log:        slog.New(slog.NewTextHandler(&l.warnings, nil)),
	})
	require.NoError(l.t, err)
	l.t.Cleanup(poller.Close)
	return poller
}

// poll returns the descriptions of the next count records.
func (l *commandsLog) poll(poller *Poller, count int) (described []string) {
	l.t.Helper()
	for len(described) < count {
		fetches := poller.Poll(l.ctx, min(count-len(described), 5000))
		require.NoError(l.t, fetches.Err(), "after %d records", len(described))
		fetches.EachRecord(func(rec *kgo.Record) { described = append(described, describe(rec)) })
	}

	return described
}

// describe returns the offset, the key and the size of a record, and whether it has an ID or is refused.
func describe(rec *kgo.Record) string {
	text := fmt.Sprintf("%d %s %d", rec.Offset, rec.Key, len(rec.Value))
	if slices.ContainsFunc(rec.Headers, func(h kgo.RecordHeader) bool { return h.Key == "ce_id" }) {
		text += " id"
	}

	isRefused := len(rec.Headers) > commandbatch.MaxHeaders ||
		slices.ContainsFunc(rec.Headers, func(h kgo.RecordHeader) bool { return h.Key == commandbatch.RefusalHeader })
	if isRefused {
		text += " refused"
	}

	return text
}

// The descriptions of a record without its offset.
const (
	small      = "k 2 id"
	unreadable = " 0 refused"
)

// fromOffset puts consecutive offsets before descriptions.
func fromOffset(first int, descriptions ...string) (described []string) {
	for i, text := range descriptions {
		described = append(described, fmt.Sprint(first+i, " ", text))
	}

	return described
}

// requireSame is like require.Equal, but does not print long lists.
func requireSame(t *testing.T, want, got []string, reader string) {
	t.Helper()
	for i := range min(len(want), len(got)) {
		require.Equal(t, want[i], got[i], reader)
	}

	require.Equal(t, len(want), len(got), "the number of records from %s", reader)
}
