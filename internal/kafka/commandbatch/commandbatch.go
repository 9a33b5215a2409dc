// Package commandbatch decompresses the batches of commands topics with bounded memory. Other programs write to these
// topics, and a few compressed kilobytes can hold gigabytes, or millions of records and headers.
//
// There are two ways to read a batch. A Kafka consumer decodes all records of a batch at once, so with [ClientOptions]
// it stops at a batch that is large or that it cannot decompress. [Read] reads any batch, one record at a time.
// partitionlog.Poller combines both.
package commandbatch

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
)

const (
	// RefusalHeader marks a command that could not be read whole, so that it is refused as malformed. Its value is the
	// reason. A sender that sets it only gets its own command refused.
	RefusalHeader = "cqrs-unreadable"
	// MaxHeaders limits the headers of a command.
	MaxHeaders = 1000
	// AnyCommand is the largest command that can be configured, in bytes. Readers other than the processor use it,
	// because they must see every command that has been accepted.
	AnyCommand = 100 << 20

	// recordBytes and headerBytes are the memory of a decoded record and header, without their content.
	recordBytes, headerBytes = 200, 40
)

// IsCommandsTopic reports whether one of cqrsflow's own topics is a commands topic.
func IsCommandsTopic(topic string) bool { return strings.HasSuffix(topic, ".commands") }

// TooManyHeaders returns the reason why a command with more than MaxHeaders is refused.
func TooManyHeaders(count int) string {
	return fmt.Sprintf("the record has %d headers; at most %d are allowed", count, MaxHeaders)
}

// Size describes some records.
type Size struct {
	Bytes, Records, Headers int
}

// Memory returns the approximate number of bytes that the records take when they are decoded.
func (s Size) Memory() int { return s.Bytes + s.Records*recordBytes + s.Headers*headerBytes }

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
	}

	return size
}
