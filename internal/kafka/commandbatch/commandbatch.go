// Package commandbatch decompresses the batches of commands topics within limits. Other programs write to these topics,
// and a few compressed kilobytes can hold gigabytes, or millions of records and headers.
//
// A record beyond a limit is replaced by a stub before the Kafka client decodes it. The stub has the record's offset,
// its key and its first headers, no value, and the header [RefusalHeader]. So the processor refuses it like any other
// malformed command, and all readers continue after it. The stubs depend only on the batch and on the largest command,
// so they are the same after a restart.
//
// An uncompressed batch needs no limits here, because the brokers limit its size.
package commandbatch

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// RefusalHeader marks a stub. Its value is the reason. A sender that sets it only gets its own command refused.
	RefusalHeader = "cqrs-too-large"
	// MaxHeaders limits the headers of a command.
	MaxHeaders = 1000
	// AnyCommand is the largest command that can be configured, in bytes. Readers other than the processor use it,
	// because they must see every command that has been accepted.
	AnyCommand = 100 << 20

	// maxRecords limits the records of a batch.
	maxRecords = 100_000
	// minRecordLimit and minBatchLimit are in bytes, and grow with the largest command. A record may be much larger
	// than a command, because its sender gets a reply only if the signature of the value can be verified.
	minRecordLimit, minBatchLimit = 16 << 20, 64 << 20
	// envelopeBytes is the room for the key and the headers of the largest command.
	envelopeBytes = 1 << 20
	// recordBytes and headerBytes are the memory of a decoded record and header, without their content.
	recordBytes, headerBytes = 200, 40
	// usualBytes is the size up to which a batch is decompressed at once.
	usualBytes = 4 << 20
)

// IsCommandsTopic reports whether one of cqrsflow's own topics is a commands topic.
func IsCommandsTopic(topic string) bool { return strings.HasSuffix(topic, ".commands") }

// Decompressor is a kgo.Decompressor for commands topics. Its result can have fewer records than the batch's header
// says, but always includes the last one. It is safe for concurrent use.
type Decompressor struct {
	// maxRecord limits the size of a record, and maxBatch the memory of a decoded batch. Both are in bytes.
	maxRecord, maxBatch int
}

// NewDecompressor returns a Decompressor that has room for commands of maxCommand bytes.
func NewDecompressor(maxCommand int) Decompressor {
	return Decompressor{
		maxRecord: max(minRecordLimit, maxCommand+envelopeBytes),
		maxBatch:  max(minBatchLimit, maxCommand+2*envelopeBytes),
	}
}

// Decompress implements kgo.Decompressor.
func (d Decompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	records, _, err := d.decompress(src, codec)
	return records, err
}

// decompress also returns the memory that the records take when they are decoded, in bytes.
func (d Decompressor) decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, int, error) {
	records, isComplete, err := decompressUsual(src, codec)
	if err != nil {
		return nil, 0, err
	}

	if isComplete {
		if size := Measure(records); len(records) <= d.maxRecord && size.MostHeaders <= MaxHeaders && d.allows(size) {
			return records, size.memory(), nil
		}
	}

	var out output
	err = withStream(src, codec, func(stream io.Reader) (err error) {
		out, err = d.replaceLargeRecords(stream)
		return err
	})
	if errors.Is(err, errLargeBatch) {
		err = withStream(src, codec, func(stream io.Reader) (err error) {
			out, err = d.replaceAllRecords(stream)
			return err
		})
	}
	if err != nil {
		return nil, 0, fmt.Errorf("decompress a batch of commands: %w", err)
	}

	return out.records, out.size.memory(), nil
}

func (d Decompressor) allows(size Size) bool {
	return size.Records <= maxRecords && size.memory() <= d.maxBatch
}

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// decompressUsual returns the records of a batch, unless that could take much memory.
func decompressUsual(src []byte, codec kgo.CompressionCodecType) (records []byte, isComplete bool, err error) {
	if codec == kgo.CodecSnappy {
		records, err = snappy.Decompress(src, codec)
		return records, true, err
	}

	buffer := buffers.Get().(*bytes.Buffer)
	defer buffers.Put(buffer)
	buffer.Reset()
	err = withStream(src, codec, func(stream io.Reader) error {
		_, err := buffer.ReadFrom(io.LimitReader(stream, usualBytes))
		return err
	})
	if err != nil || buffer.Len() == usualBytes {
		return nil, false, err
	}

	return bytes.Clone(buffer.Bytes()), true, nil
}

// Size describes the records of a batch.
type Size struct {
	Bytes, Records, Headers int
	// MostHeaders is the largest number of headers of one record.
	MostHeaders int
}

// Measure returns the size of decompressed records, without decoding them. Like the Kafka client, it stops at a damaged
// record.
func Measure(records []byte) Size {
	size := Size{Bytes: len(records)}
	for batch := (kbin.Reader{Src: records}); len(batch.Src) > 0; {
		record := kbin.Reader{Src: batch.Span(int(batch.Varint()))}
		record.Int8()        // attributes
		record.Varlong()     // timestamp
		record.Varint()      // offset
		record.VarintBytes() // key
		record.VarintBytes() // value
		headers := max(0, int(record.Varint()))
		if !record.Ok() {
			break
		}

		size.Records++
		size.Headers += headers
		size.MostHeaders = max(size.MostHeaders, headers)
	}

	return size
}

func (s Size) memory() int { return s.Bytes + s.Records*recordBytes + s.Headers*headerBytes }
