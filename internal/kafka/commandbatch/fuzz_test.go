package commandbatch

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// tiny has limits that the inputs of a fuzzer can exceed.
var tiny = Decompressor{maxRecord: 100, maxBatch: 3000}

func encode(records ...kmsg.Record) (encoded []byte) {
	for i, record := range records {
		record.OffsetDelta = int32(i)
		record.Length = int32(len(record.AppendTo(nil)) - 1)
		encoded = record.AppendTo(encoded)
	}

	return encoded
}

// decode returns the records before the first damaged one, as the Kafka client does.
func decode(encoded []byte) (records []kmsg.Record, isIntact bool) {
	for len(encoded) > 0 {
		size, used := kbin.Varint(encoded)
		end := used + int(size)
		var record kmsg.Record
		if used <= 0 || size < 0 || end > len(encoded) || record.ReadFrom(encoded[:end]) != nil {
			return records, false
		}

		records = append(records, record)
		encoded = encoded[end:]
	}

	return records, true
}

func isStub(record kmsg.Record) bool {
	return len(record.Value) == 0 && len(record.Headers) > 0 && record.Headers[0].Key == RefusalHeader
}

// Whatever a batch contains, its records stay within the limits. Each record of an intact batch is unchanged or a stub.
func FuzzDecompress(f *testing.F) {
	headers := []kmsg.Header{{Key: "ce_id", Value: []byte("1")}}
	small := kmsg.Record{Key: []byte("k"), Value: []byte("{}"), Headers: headers}
	var compressors []kgo.Compressor
	for i, name := range []string{"gzip", "snappy", "lz4", "zstd"} {
		compressor, err := kgo.DefaultCompressor(codecs[name])
		require.NoError(f, err)
		compressors = append(compressors, compressor)
		for _, records := range [][]byte{
			encode(small),
			encode(small, kmsg.Record{Value: make([]byte, tiny.maxRecord), Headers: headers}, small),
			encode(kmsg.Record{Headers: make([]kmsg.Header, MaxHeaders+1)}),
			encode(slices.Repeat([]kmsg.Record{small}, 15)...),
			encode(slices.Repeat([]kmsg.Record{{Headers: make([]kmsg.Header, 40)}}, 2)...),
		} {
			f.Add(records, uint8(i), false)
		}

		compressed, _ := compressor.Compress(new(bytes.Buffer), encode(small))
		f.Add(compressed, uint8(i), true)
	}

	f.Fuzz(func(t *testing.T, data []byte, codecIndex uint8, isCompressed bool) {
		compressed, codec := compressors[int(codecIndex)%len(compressors)].Compress(new(bytes.Buffer), data)
		sent, isIntact := decode(data)
		if isCompressed {
			compressed, isIntact = data, false
		}

		decompressed, err := tiny.Decompress(compressed, codec)
		if err != nil && !isIntact {
			return
		}

		require.NoError(t, err)
		got, _ := decode(decompressed)
		size := Size{Records: len(got)}
		for _, record := range got {
			require.LessOrEqual(t, len(record.Headers), MaxHeaders)
			require.True(t, isStub(record) || int(record.Length) <= tiny.maxRecord, "a record is too large")
			size.Bytes += int(record.Length)
			size.Headers += len(record.Headers)
		}

		require.True(t, len(got) == 1 || tiny.allows(size), "the batch is too large: %+v", size)
		if !isIntact {
			return
		}

		if len(got) != len(sent) {
			require.True(t, len(got) == 1 && isStub(got[0]), "records are missing")
			sent = sent[len(sent)-1:]
		}

		for i, record := range got {
			if isStub(record) {
				require.Equal(t, sent[i].OffsetDelta, record.OffsetDelta)
				require.True(t, bytes.HasPrefix(sent[i].Key, record.Key), "a stub has another key")
			} else {
				record.Length = sent[i].Length
				require.Equal(t, sent[i], record)
			}
		}
	})
}
