package partitionlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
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
	checksumAt        = 17
	checksummedFrom   = 21
	lastOffsetDeltaAt = 23
	recordCountAt     = 57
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

// offsetsOf returns the first offset of a batch, and the offset after its last record.
func offsetsOf(batch []byte) (first, end int64) {
	first = int64(binary.BigEndian.Uint64(batch))
	lastDelta := int32(binary.BigEndian.Uint32(batch[lastOffsetDeltaAt:]))
	return first, first + int64(lastDelta) + 1
}

// castagnoli is the table for CRC-32C, the checksum of batches.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// isIntact reports whether a batch matches its checksum.
func isIntact(batch []byte) bool {
	return crc32.Checksum(batch[checksummedFrom:], castagnoli) == binary.BigEndian.Uint32(batch[checksumAt:])
}

// decoder decodes the records of batches. To avoid allocations, it reuses one kgo.Record for all of them.
type decoder struct {
	decompress kgo.Decompressor
	// maxCommand is the size of the largest command in bytes, or 0 if the topic is no commands topic.
	maxCommand int
	// buf is the reused buffer for decompressed batches.
	buf    []byte
	record kgo.Record
	batch  kmsg.RecordBatch
	// aborting contains the IDs of the producers whose current transaction is aborted.
	aborting map[int64]bool
	// includesAborted is true if the records of aborted transactions are decoded, too. isAborted then describes the
	// current record.
	includesAborted, isAborted bool
	// includesMarkers is true if control records are decoded, too.
	includesMarkers bool
}

func newDecoder(s Span) *decoder {
	d := &decoder{record: kgo.Record{Topic: s.Topic, Partition: s.Partition}, aborting: map[int64]bool{}}
	d.decompress = kgo.DefaultDecompressor(d)
	if commandbatch.IsCommandsTopic(s.Topic) {
		d.maxCommand = commandbatch.AnyCommand
	}

	return d
}

// GetDecompressBytes implements kgo.PoolDecompressBytes.
func (d *decoder) GetDecompressBytes([]byte, kgo.CompressionCodecType) []byte { return d.buf }

// PutDecompressBytes implements kgo.PoolDecompressBytes. It is called if decompressing fails.
func (d *decoder) PutDecompressBytes([]byte) {}

// decodeResponse calls visit with the records of a response, in order. The record is valid only during the call.
func (d *decoder) decodeResponse(fetched response, visit func(*kgo.Record) error) error {
	if fetched.isDamaged {
		return d.visitDamaged(fetched, visit)
	}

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

		lastOffset := batch.FirstOffset + int64(batch.LastOffsetDelta)
		// Mark the producers whose aborted transaction begins in this batch or before it.
		for len(fetched.aborted) > 0 && fetched.aborted[0].FirstOffset <= lastOffset {
			d.aborting[fetched.aborted[0].ProducerID] = true
			fetched.aborted = fetched.aborted[1:]
		}

		attrs := uint16(batch.Attributes)
		isControl := attrs&controlBit != 0
		if isControl {
			delete(d.aborting, batch.ProducerID) // whether it commits or aborts, the transaction has ended
		}

		transactional := attrs&transactionalBit != 0
		d.isAborted = transactional && d.aborting[batch.ProducerID]
		if (d.isAborted && !d.includesAborted) || (isControl && !d.includesMarkers) {
			continue
		}

		d.record.ProducerID = batch.ProducerID
		d.record.ProducerEpoch = batch.ProducerEpoch
		d.record.LeaderEpoch = batch.PartitionLeaderEpoch
		d.record.Attrs = kgo.NewRecordAttrs(kgo.RecordAttrsOpts{
			Transactional: transactional,
			Control:       isControl,
			TimestampType: int8(attrs >> timestampTypeShift & 1),
		})
		if d.maxCommand > 0 && !isControl {
			err = d.decodeCommands(visit)
		} else {
			err = d.decodeBatch(visit)
		}
		if err != nil {
			return err
		}
	}
}

func (d *decoder) codec() kgo.CompressionCodecType {
	return kgo.CompressionCodecType(d.batch.Attributes & codecMask)
}

// decodeBatch calls visit with each record of d.batch.
func (d *decoder) decodeBatch(visit func(*kgo.Record) error) error {
	data := d.batch.Records
	if codec := d.codec(); codec != kgo.CodecNone {
		var err error
		if data, err = d.decompress.Decompress(data, codec); err != nil {
			return fmt.Errorf("the batch at offset %d: %w", d.batch.FirstOffset, err)
		}

		d.buf = data[:0]
	}

	records := kbin.Reader{Src: data}
	for range d.batch.NumRecords {
		if _, err := d.decodeRecord(records.Span(int(records.Varint())), math.MaxInt); err != nil {
			return fmt.Errorf("the batch at offset %d: %w", d.batch.FirstOffset, err)
		}

		if err := visit(&d.record); err != nil {
			return err
		}
	}

	return nil
}

var errDamagedRecord = errors.New("a record is damaged")

// decodeRecord sets d.record to a record of d.batch, with at most maxHeaders of its headers. It returns the number of
// all its headers. KIP-98 describes the format under "Record".
func (d *decoder) decodeRecord(encoded []byte, maxHeaders int) (headerCount int, _ error) {
	rec := &d.record
	fields := kbin.Reader{Src: encoded}
	fields.Int8() // attributes, which are not used
	timestampDelta := fields.Varlong()
	rec.Offset = d.batch.FirstOffset + int64(fields.Varint())
	rec.Timestamp = time.UnixMilli(d.batch.FirstTimestamp + timestampDelta)
	if rec.Attrs.TimestampType() == logAppendTime {
		rec.Timestamp = time.UnixMilli(d.batch.MaxTimestamp)
	}

	rec.Key = fields.VarintBytes()
	rec.Value = fields.VarintBytes()
	headerCount = int(fields.VarintArrayLen())
	if headerCount < 0 || headerCount > len(fields.Src) {
		return 0, errDamagedRecord
	}

	kept := min(headerCount, maxHeaders)
	rec.Headers = slices.Grow(rec.Headers[:0], kept)[:kept]
	for i := range rec.Headers {
		header := &rec.Headers[i]
		// The key usually equals the key in the previous record, so comparing saves an allocation.
		if key := fields.VarintBytes(); header.Key != string(key) {
			header.Key = string(key)
		}

		header.Value = fields.VarintBytes()
	}

	if !fields.Ok() {
		return 0, errDamagedRecord
	}

	return headerCount, nil
}
