package merge

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/topictest"
)

var codecs = map[string]kgo.CompressionCodec{
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

func TestOversizedBatchAffectsNoOtherRecord(t *testing.T) {
	t.Parallel()
	for name, codec := range codecs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			topic := topictest.New(t, 2)
			producer := topic.NewClient(kgo.ProducerBatchCompression(codec),
				kgo.RecordPartitioner(kgo.ManualPartitioner()))
			topic.Write(&kgo.Record{Value: []byte("before")})
			require.NoError(t, producer.ProduceSync(t.Context(), kgo.SliceRecord(make([]byte, 512<<10))).FirstErr())
			topic.Write(&kgo.Record{Value: []byte("after")}, &kgo.Record{Partition: 1, Value: []byte("other")})

			reader := newReader(topic)
			reader.client = topic.NewClient(kgo.MaxDecompressBatchBytes(256 << 10))
			var got []*kgo.Record
			for round := 0; len(got) < 4 && round < 50; round++ {
				require.NoError(t, reader.Fetch(t.Context()))
				for record := reader.Next(); record != nil; record = reader.Next() {
					got = append(got, record)
				}
			}

			require.ElementsMatch(t, []string{"before", "unreadable at 1", "after", "other"}, describe(got))
		})
	}
}

func TestBatchWithTooManyHeadersIsNotDecoded(t *testing.T) {
	t.Parallel()
	record := binary.AppendVarint(make([]byte, 5), maxBatchHeaders+1) // after five empty fields
	record = append(record, make([]byte, 2*(maxBatchHeaders+1))...)
	compressor, err := kgo.DefaultCompressor(kgo.ZstdCompression())
	require.NoError(t, err)
	encoded := encodeBatch(0, func(b *kmsg.RecordBatch) {
		b.Attributes = int16(kgo.CodecZstd)
		b.Records, _ = compressor.Compress(new(bytes.Buffer), append(binary.AppendVarint(nil, int64(len(record))),
			record...))
	}, "")

	_, _, err = new(Reader).decodeBatch(0, splitBatches(encoded, 1)[0], 0, kgo.DefaultDecompressor())
	require.ErrorContains(t, err, "it has 5000001 headers")
}

func describe(records []*kgo.Record) (descriptions []string) {
	for _, record := range records {
		if Unreadable(record) != nil {
			descriptions = append(descriptions, fmt.Sprint("unreadable at ", record.Offset))
		} else {
			descriptions = append(descriptions, string(record.Value))
		}
	}

	return descriptions
}

// encodeBatch returns a batch with a correct checksum. change may be nil.
func encodeBatch(first int64, change func(*kmsg.RecordBatch), values ...string) []byte {
	b := kmsg.RecordBatch{
		FirstOffset:     first,
		Magic:           currentMagic,
		LastOffsetDelta: int32(len(values) - 1),
		NumRecords:      int32(len(values)),
	}
	for i, value := range values {
		record := kmsg.Record{OffsetDelta: int32(i), Value: []byte(value)}
		record.Length = int32(len(record.AppendTo(nil)) - 1)
		b.Records = record.AppendTo(b.Records)
	}

	if change != nil {
		change(&b)
	}

	const checksumAt, checksumEnd = 17, 21
	b.Length = int32(len(b.AppendTo(nil)) - lengthEnd)
	encoded := b.AppendTo(nil)
	checksum := crc32.Checksum(encoded[checksumEnd:], crc32.MakeTable(crc32.Castagnoli))
	binary.BigEndian.PutUint32(encoded[checksumAt:], checksum)
	return encoded
}

// decoder returns a Reader whose client never connects.
func decoder(t *testing.T) *Reader {
	client, err := kgo.NewClient()
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return &Reader{client: client}
}

// fetchAll decodes a partition as a broker would serve it: from the batch that contains the next offset.
func fetchAll(r *Reader, batches map[int64][]byte, end int64) (records []*kgo.Record) {
	p := &partition{}
	for range 10 {
		result := &kmsg.FetchResponseTopicPartition{HighWatermark: end}
		for offset := p.next; offset < end; offset++ {
			result.RecordBatches = append(result.RecordBatches, batches[offset]...)
		}

		decoded, next := r.decodeBatches(p, result)
		records = append(records, decoded...)
		p.next = next
	}

	return records
}

func TestDamagedBatchBecomesOneRecord(t *testing.T) {
	changed := func(change func(*kmsg.RecordBatch)) []byte { return encodeBatch(1, change, "x", "y") }
	overwritten := func(at int) []byte {
		encoded := changed(nil)
		encoded[at] = 0x7f
		return encoded
	}
	for name, damaged := range map[string][]byte{
		"wrong checksum":    overwritten(65),
		"wrong last offset": overwritten(24),
		"unknown format":    overwritten(magicAt),
		"not gzip":          changed(func(b *kmsg.RecordBatch) { b.Attributes = 1 }),
		"not snappy":        changed(func(b *kmsg.RecordBatch) { b.Attributes = 2 }),
		"not lz4":           changed(func(b *kmsg.RecordBatch) { b.Attributes = 3 }),
		"not zstd":          changed(func(b *kmsg.RecordBatch) { b.Attributes = 4 }),
		"unknown codec":     changed(func(b *kmsg.RecordBatch) { b.Attributes = 7 }),
		"truncated record":  changed(func(b *kmsg.RecordBatch) { b.Records = b.Records[:len(b.Records)-2] }),
		"too many records":  changed(func(b *kmsg.RecordBatch) { b.NumRecords = maxBatchRecords + 1 }),
	} {
		t.Run(name, func(t *testing.T) {
			batches := map[int64][]byte{0: encodeBatch(0, nil, "before"), 1: damaged, 3: encodeBatch(3, nil, "after")}
			got := fetchAll(decoder(t), batches, 4)
			require.Equal(t, []string{"before", "unreadable at 1", "after"}, describe(got))
			require.Equal(t, damaged, got[1].Value, "the record must contain the batch")
		})
	}
}

func TestBatchThatWasDamagedInTransitIsFetchedAgain(t *testing.T) {
	r := decoder(t)
	p := &partition{}
	intact := encodeBatch(0, nil, "value")
	damaged := bytes.Replace(intact, []byte("value"), []byte("valve"), 1)

	records, next := r.decodeBatches(p, &kmsg.FetchResponseTopicPartition{HighWatermark: 1, RecordBatches: damaged})
	require.Empty(t, records)
	require.Zero(t, next)

	records, _ = r.decodeBatches(p, &kmsg.FetchResponseTopicPartition{HighWatermark: 1, RecordBatches: intact})
	require.Equal(t, []string{"value"}, describe(records))
}

func TestUnreadableBatchOfAnAbortedTransactionIsSkipped(t *testing.T) {
	withAttributes := func(attributes int16) func(*kmsg.RecordBatch) {
		return func(b *kmsg.RecordBatch) { b.Attributes = transactionalFlag | attributes }
	}
	const unknownCodec = 7
	records, _ := decoder(t).decodeBatches(&partition{}, &kmsg.FetchResponseTopicPartition{
		HighWatermark:       3,
		AbortedTransactions: []kmsg.FetchResponseTopicPartitionAbortedTransaction{{FirstOffset: 0}},
		RecordBatches: slices.Concat(
			encodeBatch(0, withAttributes(unknownCodec), "aborted"),
			encodeBatch(1, withAttributes(controlFlag), "marker"),
			encodeBatch(2, withAttributes(0), "committed")),
	})
	require.Equal(t, []string{"committed"}, describe(records))
}

func TestOneResponseTakesLimitedMemory(t *testing.T) {
	values := make([]string, maxDecodedBytes/recordBytes+1)
	count := int64(len(values))
	_, next := decoder(t).decodeBatches(&partition{}, &kmsg.FetchResponseTopicPartition{
		HighWatermark: 2 * count,
		RecordBatches: slices.Concat(encodeBatch(0, nil, values...), encodeBatch(count, nil, values...)),
	})
	require.Equal(t, count, next, "the second batch must be left for the next fetch")
}
