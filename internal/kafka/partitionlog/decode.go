package partitionlog

import (
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The layout of a record batch (https://kafka.apache.org/documentation/#recordbatch), in bytes from its start.
const (
	lengthAt          = 8
	batchOverhead     = lengthAt + 4 // the bytes that the length field does not count
	magicAt           = 16
	checksummedFrom   = 21
	lastOffsetDeltaAt = 23
	headerBytes       = 61
)

// The bits of a batch's attributes.
const (
	codecMask          = 0b111
	timestampTypeShift = 3
	transactionalBit   = 1 << 4
	controlBit         = 1 << 5
)

const (
	// supportedMagic is the only batch format that the decoder reads.
	supportedMagic = 2
	// logAppendTime is the timestamp type of records whose time the broker sets.
	logAppendTime = 1
)

// nextOffset returns the offset after the last complete batch.
func nextOffset(batches []byte, next int64) (int64, error) {
	for {
		b, rest, err := firstBatch(batches)
		if b == nil || err != nil {
			return next, err
		}

		r := kbin.Reader{Src: b}
		base := r.Int64()
		r.Src = b[lastOffsetDeltaAt:]
		lastOffset := base + int64(r.Int32())
		next = max(next, lastOffset+1)
		batches = rest
	}
}

// firstBatch returns the first complete batch, or nil if there is none. The broker may truncate the last batch of a
// response.
func firstBatch(batches []byte) (batch, rest []byte, err error) {
	if len(batches) < headerBytes {
		return nil, nil, nil
	}

	r := kbin.Reader{Src: batches[lengthAt:]}
	size := batchOverhead + int(r.Int32())
	if magic := batches[magicAt]; magic != supportedMagic || size < headerBytes {
		return nil, nil, fmt.Errorf("a batch of format %d and %d bytes", magic, size)
	}
	if size > len(batches) {
		return nil, nil, nil
	}

	return batches[:size], batches[size:], nil
}

// decoder decodes batches into one record, which it reuses.
type decoder struct {
	decompress kgo.Decompressor
	buf        []byte
	record     kgo.Record
	batch      kmsg.RecordBatch
	// aborting contains the IDs of the producers whose current transaction is aborted.
	aborting map[int64]bool
}

func newDecoder(s Span) *decoder {
	d := &decoder{record: kgo.Record{Topic: s.Topic, Partition: s.Partition}, aborting: map[int64]bool{}}
	d.decompress = kgo.DefaultDecompressor(d)
	return d
}

// GetDecompressBytes implements kgo.PoolDecompressBytes.
func (d *decoder) GetDecompressBytes([]byte, kgo.CompressionCodecType) []byte { return d.buf }

// PutDecompressBytes implements kgo.PoolDecompressBytes. It is called if decompressing fails.
func (d *decoder) PutDecompressBytes([]byte) {}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// decodeResponse calls f with the committed records of a response, in order. The record is valid only during the call.
func (d *decoder) decodeResponse(r response, f func(*kgo.Record) error) error {
	clear(d.aborting)
	for batches := r.batches; ; {
		raw, rest, err := firstBatch(batches)
		if raw == nil || err != nil {
			return err
		}

		batches = rest
		b := &d.batch
		if err := b.UnsafeReadFrom(raw); err != nil {
			return fmt.Errorf("a batch of %d bytes: %w", len(raw), err)
		}

		if sum := crc32.Checksum(raw[checksummedFrom:], castagnoli); uint32(b.CRC) != sum {
			return fmt.Errorf("the batch at offset %d is damaged: its checksum is %x, not %x",
				b.FirstOffset, sum, uint32(b.CRC))
		}

		lastOffset := b.FirstOffset + int64(b.LastOffsetDelta)
		for len(r.aborted) > 0 && r.aborted[0].FirstOffset <= lastOffset {
			d.aborting[r.aborted[0].ProducerID] = true
			r.aborted = r.aborted[1:]
		}

		attrs := uint16(b.Attributes)
		if attrs&controlBit != 0 {
			delete(d.aborting, b.ProducerID) // whether it commits or aborts, the transaction has ended
			continue
		}

		transactional := attrs&transactionalBit != 0
		if transactional && d.aborting[b.ProducerID] {
			continue
		}

		d.record.Attrs = kgo.NewRecordAttrs(kgo.RecordAttrsOpts{
			Transactional: transactional,
			TimestampType: int8(attrs >> timestampTypeShift & 1),
		})
		if err := d.decodeBatch(f); err != nil {
			return err
		}
	}
}

// decodeBatch decodes the current batch (KIP-98, "RecordBatch" and "Record").
func (d *decoder) decodeBatch(f func(*kgo.Record) error) error {
	b := &d.batch
	rec := &d.record
	data := b.Records
	if codec := kgo.CompressionCodecType(b.Attributes & codecMask); codec != kgo.CodecNone {
		var err error
		if data, err = d.decompress.Decompress(data, codec); err != nil {
			return fmt.Errorf("the batch at offset %d: %w", b.FirstOffset, err)
		}

		d.buf = data[:0]
	}

	all := kbin.Reader{Src: data}
	for range b.NumRecords {
		size := int(all.Varint())
		r := kbin.Reader{Src: all.Span(size)}
		r.Int8() // attributes, which are not used
		elapsed := r.Varlong()
		rec.Offset = b.FirstOffset + int64(r.Varint())
		rec.Timestamp = time.UnixMilli(b.FirstTimestamp + elapsed)
		if rec.Attrs.TimestampType() == logAppendTime {
			rec.Timestamp = time.UnixMilli(b.MaxTimestamp)
		}

		rec.Key = r.VarintBytes()
		rec.Value = r.VarintBytes()
		headers := int(r.VarintArrayLen())
		if headers > len(r.Src) {
			return fmt.Errorf("the record at offset %d has %d headers in %d bytes", rec.Offset, headers, len(r.Src))
		}

		rec.Headers = slices.Grow(rec.Headers[:0], headers)[:headers]
		for i := range rec.Headers {
			h := &rec.Headers[i]
			// The key usually equals the key in the previous record, so comparing saves an allocation.
			if key := r.VarintBytes(); h.Key != string(key) {
				h.Key = string(key)
			}

			h.Value = r.VarintBytes()
		}

		if !all.Ok() || !r.Ok() {
			return fmt.Errorf("the record at offset %d is damaged", rec.Offset)
		}

		if err := f(rec); err != nil {
			return err
		}
	}

	return nil
}
