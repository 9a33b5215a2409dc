package partitionlog

import (
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/kafka/commandbatch"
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

// nextOffset returns the offset after the last complete batch. The result is never lower than next.
func nextOffset(batches []byte, next int64) (int64, error) {
	for {
		batch, rest, err := firstBatch(batches)
		if batch == nil || err != nil {
			return next, err
		}

		reader := kbin.Reader{Src: batch}
		firstOffset := reader.Int64()
		reader.Src = batch[lastOffsetDeltaAt:]
		lastOffset := firstOffset + int64(reader.Int32())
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

// decoder decodes the records of batches. To avoid allocations, it reuses one kgo.Record for all of them.
type decoder struct {
	decompress kgo.Decompressor
	// readsCommands is true for a commands topic, whose decompressor leaves out the records of an oversized batch.
	readsCommands bool
	// buf is the reused buffer for decompressed batches.
	buf    []byte
	record kgo.Record
	batch  kmsg.RecordBatch
	// aborting contains the IDs of the producers whose current transaction is aborted.
	aborting map[int64]bool
	// includesAborted is true if the records of aborted transactions are decoded, too. isAborted then describes the
	// current record.
	includesAborted, isAborted bool
}

func newDecoder(s Span) *decoder {
	d := &decoder{record: kgo.Record{Topic: s.Topic, Partition: s.Partition}, aborting: map[int64]bool{}}
	d.decompress = kgo.DefaultDecompressor(d)
	d.readsCommands = commandbatch.IsCommandsTopic(s.Topic)
	if d.readsCommands {
		d.decompress = commandbatch.NewDecompressor(commandbatch.AnyCommand)
	}

	return d
}

// GetDecompressBytes implements kgo.PoolDecompressBytes.
func (d *decoder) GetDecompressBytes([]byte, kgo.CompressionCodecType) []byte { return d.buf }

// PutDecompressBytes implements kgo.PoolDecompressBytes. It is called if decompressing fails.
func (d *decoder) PutDecompressBytes([]byte) {}

// castagnoli is the table for CRC-32C, the checksum of batches.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// decodeResponse calls visit with the records of a response, in order. The record is valid only during the call.
func (d *decoder) decodeResponse(fetched response, visit func(*kgo.Record) error) error {
	clear(d.aborting)
	for batches := fetched.batches; ; {
		raw, rest, err := firstBatch(batches)
		if raw == nil || err != nil {
			return err
		}

		batches = rest
		batch := &d.batch
		if err := batch.UnsafeReadFrom(raw); err != nil {
			return fmt.Errorf("a batch of %d bytes: %w", len(raw), err)
		}

		if sum := crc32.Checksum(raw[checksummedFrom:], castagnoli); uint32(batch.CRC) != sum {
			return fmt.Errorf("the batch at offset %d is damaged: its checksum is %x, not %x",
				batch.FirstOffset, sum, uint32(batch.CRC))
		}

		lastOffset := batch.FirstOffset + int64(batch.LastOffsetDelta)
		// Mark the producers whose aborted transaction begins in this batch or before it.
		for len(fetched.aborted) > 0 && fetched.aborted[0].FirstOffset <= lastOffset {
			d.aborting[fetched.aborted[0].ProducerID] = true
			fetched.aborted = fetched.aborted[1:]
		}

		attrs := uint16(batch.Attributes)
		if attrs&controlBit != 0 {
			delete(d.aborting, batch.ProducerID) // whether it commits or aborts, the transaction has ended
			continue
		}

		transactional := attrs&transactionalBit != 0
		d.isAborted = transactional && d.aborting[batch.ProducerID]
		if d.isAborted && !d.includesAborted {
			continue
		}

		d.record.ProducerID = batch.ProducerID
		d.record.ProducerEpoch = batch.ProducerEpoch
		d.record.Attrs = kgo.NewRecordAttrs(kgo.RecordAttrsOpts{
			Transactional: transactional,
			TimestampType: int8(attrs >> timestampTypeShift & 1),
		})
		if err := d.decodeBatch(visit); err != nil {
			return err
		}
	}
}

// decodeBatch calls visit with each record of d.batch. KIP-98 describes the format under "RecordBatch" and "Record".
func (d *decoder) decodeBatch(visit func(*kgo.Record) error) error {
	batch := &d.batch
	rec := &d.record
	data := batch.Records
	if codec := kgo.CompressionCodecType(batch.Attributes & codecMask); codec != kgo.CodecNone {
		var err error
		if data, err = d.decompress.Decompress(data, codec); err != nil {
			return fmt.Errorf("the batch at offset %d: %w", batch.FirstOffset, err)
		}

		d.buf = data[:0]
	}

	records := kbin.Reader{Src: data}
	for range batch.NumRecords {
		if d.readsCommands && len(records.Src) == 0 {
			break
		}

		size := int(records.Varint())
		fields := kbin.Reader{Src: records.Span(size)}
		fields.Int8() // attributes, which are not used
		timestampDelta := fields.Varlong()
		rec.Offset = batch.FirstOffset + int64(fields.Varint())
		rec.Timestamp = time.UnixMilli(batch.FirstTimestamp + timestampDelta)
		if rec.Attrs.TimestampType() == logAppendTime {
			rec.Timestamp = time.UnixMilli(batch.MaxTimestamp)
		}

		rec.Key = fields.VarintBytes()
		rec.Value = fields.VarintBytes()
		headerCount := int(fields.VarintArrayLen())
		if headerCount > len(fields.Src) {
			return fmt.Errorf("the record at offset %d has %d headers in %d bytes",
				rec.Offset, headerCount, len(fields.Src))
		}

		rec.Headers = slices.Grow(rec.Headers[:0], headerCount)[:headerCount]
		for i := range rec.Headers {
			header := &rec.Headers[i]
			// The key usually equals the key in the previous record, so comparing saves an allocation.
			if key := fields.VarintBytes(); header.Key != string(key) {
				header.Key = string(key)
			}

			header.Value = fields.VarintBytes()
		}

		if !records.Ok() || !fields.Ok() {
			return fmt.Errorf("the record at offset %d is damaged", rec.Offset)
		}

		if err := visit(rec); err != nil {
			return err
		}
	}

	return nil
}
