package commandbatch

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var codecs = map[string]kgo.CompressionCodec{
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

// roundTrip compresses records as one batch, and returns what a Decompressor makes of it.
func roundTrip(t *testing.T, d Decompressor, codec kgo.CompressionCodec, records ...kmsg.Record) []kmsg.Record {
	t.Helper()
	compressor, err := kgo.DefaultCompressor(codec)
	require.NoError(t, err)
	decompressed, err := d.Decompress(compressor.Compress(new(bytes.Buffer), encode(records...)))
	require.NoError(t, err)
	got, isIntact := decode(decompressed)
	require.True(t, isIntact)
	return got
}

func describe(records []kmsg.Record) (descriptions []string) {
	for _, r := range records {
		text := fmt.Sprintf("%d %s %d", r.OffsetDelta, r.Key, len(r.Value))
		for _, header := range r.Headers {
			if header.Key != "" {
				text += " " + header.Key
			}
		}

		descriptions = append(descriptions, text)
	}

	return descriptions
}

func TestRecordsBeyondALimitBecomeStubs(t *testing.T) {
	d := Decompressor{maxRecord: 1 << 20, maxBatch: 6 << 20}
	command := func(size, emptyHeaders int) kmsg.Record {
		headers := append([]kmsg.Header{{Key: "ce_id"}}, make([]kmsg.Header, emptyHeaders)...)
		return kmsg.Record{Key: []byte("k"), Value: make([]byte, size), Headers: headers}
	}
	small := command(2, 0)
	stub := func(offset int) string { return fmt.Sprint(offset, " k 0 ", RefusalHeader, " ce_id") }
	for name, test := range map[string]struct {
		records []kmsg.Record
		want    []string
	}{
		"within the limits": {
			[]kmsg.Record{small, command(2, MaxHeaders-1)}, []string{"0 k 2 ce_id", "1 k 2 ce_id"},
		},
		"a large value": {
			[]kmsg.Record{small, command(7<<20, 0), small}, []string{"0 k 2 ce_id", stub(1), "2 k 2 ce_id"},
		},
		"many headers": {
			[]kmsg.Record{small, command(2, MaxHeaders), small}, []string{"0 k 2 ce_id", stub(1), "2 k 2 ce_id"},
		},
		"a large batch": {
			slices.Repeat([]kmsg.Record{command(1_000_000, 0)}, 7),
			[]string{stub(0), stub(1), stub(2), stub(3), stub(4), stub(5), stub(6)},
		},
		"many records": {slices.Repeat([]kmsg.Record{small}, maxRecords+1), []string{stub(maxRecords)}},
	} {
		for codecName, codec := range codecs {
			t.Run(name+"/"+codecName, func(t *testing.T) {
				require.Equal(t, test.want, describe(roundTrip(t, d, codec, test.records...)))
			})
		}
	}
}

func TestBatchHasRoomForTheLargestCommand(t *testing.T) {
	const size = minBatchLimit + 1
	got := roundTrip(t, NewDecompressor(size), kgo.ZstdCompression(), kmsg.Record{Value: make([]byte, size)})
	require.Equal(t, []string{fmt.Sprint("0  ", size)}, describe(got))
}

func TestLargeBatchesOfOneResponseAreDecodedOverSeveralFetches(t *testing.T) {
	const batches, size = 12, 10 << 20
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "t"))
	require.NoError(t, err)
	defer cluster.Close()
	client, err := kgo.NewClient(append(ClientOptions(0), kgo.SeedBrokers(cluster.ListenAddrs()...),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(2*size),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	require.NoError(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for i := range int32(batches) {
		record := &kgo.Record{Topic: "t", Partition: i % 3, Value: make([]byte, size)}
		require.NoError(t, client.ProduceSync(ctx, record).FirstErr())
	}

	client.AddConsumeTopics("t")
	for read := 0; read < batches; {
		fetches := client.PollFetches(ctx)
		require.NoError(t, fetches.Err())
		require.LessOrEqual(t, fetches.NumRecords()*size, maxResponse+size)
		read += fetches.NumRecords()
	}
}
