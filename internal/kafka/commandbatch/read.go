package commandbatch

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// minRecordLimit is the size up to which a record is always read whole, in bytes. It is much larger than a command
	// may be, because the sender gets a reply only if the signature of the value can be verified.
	minRecordLimit = 16 << 20
	// envelopeBytes is the room for the key and the headers of the largest command.
	envelopeBytes = 1 << 20
)

// Read calls visit with the first count records of a batch, and ignores whatever follows them. src is the batch without
// its header. visit gets the encoded fields of a record, which are valid only during the call.
//
// A record that is far larger than maxCommand bytes is passed without its value, and with the reason for its refusal.
// Errors come from visit, or mean that the remaining records cannot be read.
func Read(
	src []byte,
	codec kgo.CompressionCodecType,
	count, maxCommand int,
	visit func(fields []byte, refusal string) error,
) error {
	maxRecord := max(minRecordLimit, maxCommand+envelopeBytes)
	return withStream(src, codec, func(stream io.Reader) error {
		in := bufio.NewReader(stream)
		var fields []byte
		for range count {
			size, err := binary.ReadVarint(in)
			if err != nil {
				return err
			}
			if size < 0 || size > math.MaxInt32 {
				return fmt.Errorf("a record has the size %d", size)
			}

			refusal := ""
			if int(size) <= maxRecord {
				fields, err = appendFrom(fields[:0], in, int(size))
			} else {
				refusal = fmt.Sprintf("the record has %d bytes, which is far more than a command may have", size)
				fields, err = readWithoutValue(in, int(size))
			}
			if err != nil {
				return err
			}

			if err := visit(fields, refusal); err != nil {
				return err
			}
		}

		return nil
	})
}

// readWithoutValue reads a record of more than minRecordLimit bytes. It keeps the key and the headers, so that the
// sender can recognize the outcome, unless they are too large themselves.
func readWithoutValue(in *bufio.Reader, size int) ([]byte, error) {
	head, err := appendFrom(nil, in, envelopeBytes)
	if err != nil {
		return nil, err
	}

	fields := kbin.Reader{Src: head}
	position := func() int { return len(head) - len(fields.Src) }
	fields.Int8()    // attributes
	fields.Varlong() // timestamp
	fields.Varint()  // offset
	keyStart := position()
	fields.VarintBytes()
	keyEnd := position()
	valueSize := int(fields.Varint())
	valueEnd := position() + valueSize

	const empty = 0 // the length of an empty field, or of no headers
	if !fields.Ok() || valueEnd > size || size-valueEnd > envelopeBytes {
		_, err := in.Discard(size - len(head))
		return append(head[:keyStart], empty, empty, empty), err
	}

	if _, err := in.Discard(valueEnd - len(head)); err != nil {
		return nil, err
	}

	return appendFrom(append(head[:keyEnd], empty), in, size-valueEnd)
}

// appendFrom appends the next size bytes of a stream to buf.
func appendFrom(buf []byte, in io.Reader, size int) ([]byte, error) {
	start := len(buf)
	buf = slices.Grow(buf, size)[:start+size]
	_, err := io.ReadFull(in, buf[start:])
	return buf, err
}
