package merge

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/kafka/commandbatch"
)

const (
	// maxBatchRecords limits the records of a batch. A record of 7 bytes takes about 200 bytes once it is decoded, so
	// the client's limit for decompressed bytes does not protect the memory by itself.
	maxBatchRecords = 1_000_000
	// maxBatchHeaders does the same for the headers of a batch, which grow from 2 bytes to headerBytes.
	maxBatchHeaders = 5_000_000
	// maxDecodedBytes is the memory after which the remaining batches of a partition's response are left for the next
	// fetch. A response can contain dozens of batches that are each just below the client's limit.
	maxDecodedBytes = 16 << 20
	// recordBytes and headerBytes are the approximate memory of a decoded record and header, without their content.
	recordBytes, headerBytes = 200, 40
)

// The layout of a batch (https://kafka.apache.org/documentation/#recordbatch). The messages of the formats before Kafka
// 0.11 begin in the same way.
const (
	lengthAt, lengthEnd = 8, 12
	magicAt             = 16
	currentMagic        = 2
	transactionalFlag   = 1 << 4
	controlFlag         = 1 << 5
)

// unreadableHeader marks a record that stands for an unreadable batch. Its value is the reason. A producer that sets
// this header only turns its own record into a dead letter.
const unreadableHeader = "cqrsflow-unreadable-batch"

// Unreadable returns an error if a record stands for a batch that could not be decoded. The value of such a record is
// the batch as the broker has sent it.
func Unreadable(record *kgo.Record) error {
	for _, header := range record.Headers {
		if header.Key == unreadableHeader {
			return errors.New(string(header.Value))
		}
	}

	return nil
}

// batch is a batch of records in a fetch response.
type batch struct {
	encoded []byte
	// header has only the field FirstOffset unless the batch has the current format.
	header kmsg.RecordBatch
	// end is the offset after the batch.
	end int64
}

// splitBatches returns the complete batches in a partition's response. Brokers may truncate the last batch.
func splitBatches(data []byte, highWatermark int64) []batch {
	var batches []batch
	for len(data) > magicAt {
		size := lengthEnd + int64(binary.BigEndian.Uint32(data[lengthAt:]))
		if size > int64(len(data)) {
			break
		}

		b := batch{encoded: data[:size]}
		if data[magicAt] != currentMagic || b.header.ReadFrom(b.encoded) != nil {
			b.header = kmsg.RecordBatch{FirstOffset: int64(binary.BigEndian.Uint64(data))}
		}

		// A damaged header must not claim the offsets of later batches.
		b.end = min(b.header.FirstOffset+int64(b.header.LastOffsetDelta)+1, highWatermark)
		if len(batches) > 0 {
			previous := &batches[len(batches)-1]
			previous.end = min(previous.end, b.header.FirstOffset)
		}

		batches = append(batches, b)
		data = data[size:]
	}

	return batches
}

// decodeBatches returns the committed records in a partition's response, and the offset of the next fetch. It decodes
// the batches one by one, so that an unreadable batch does not affect the others. Such a batch is fetched a second
// time, because it may have been damaged in transit. Then it is returned as one record (see Unreadable).
func (r *Reader) decodeBatches(p *partition, result *kmsg.FetchResponseTopicPartition) ([]*kgo.Record, int64) {
	var records []*kgo.Record
	next := p.next
	memory := 0
	decompressor := r.client.OptValue(kgo.WithDecompressor).(kgo.Decompressor) // it limits the size of a batch
	aborted := abortedTransactions{}
	for _, transaction := range result.AbortedTransactions {
		aborted[transaction.ProducerID] = append(aborted[transaction.ProducerID], transaction.FirstOffset)
	}

	for _, b := range splitBatches(result.RecordBatches, result.HighWatermark) {
		if memory >= maxDecodedBytes {
			break
		}
		if aborted.skips(&b.header) {
			next = max(next, b.end)
			continue
		}

		decoded, size, err := r.decodeBatch(p.number, b, next, decompressor)
		if err != nil && !bytes.Equal(p.unreadable, b.encoded) {
			p.unreadable = bytes.Clone(b.encoded)
			break
		}
		if err != nil {
			// The batch may begin before the offset, but reading must advance.
			first := max(next, b.header.FirstOffset)
			b.end = max(b.end, first+1)
			decoded = []*kgo.Record{r.recordForUnreadable(p, b, first, err)}
			p.unreadable = nil
			size = maxDecodedBytes // The attempt may have been slow, so the other partitions come first.
		}

		records = append(records, decoded...)
		memory += size
		for _, record := range decoded {
			memory += recordBytes + len(record.Headers)*headerBytes
		}

		next = max(next, b.end)
	}

	return records, next
}

// decodeBatch returns the records of a batch from an offset on, and the number of bytes that it has decompressed.
func (r *Reader) decodeBatch(
	number int32,
	b batch,
	from int64,
	decompressor kgo.Decompressor,
) (records []*kgo.Record, size int, err error) {
	if b.header.NumRecords > maxBatchRecords {
		return nil, 0, fmt.Errorf("it has %d records; at most %d are allowed", b.header.NumRecords, maxBatchRecords)
	}

	var read kgo.FetchBatchMetrics
	decoded, _ := kgo.ProcessFetchPartition(
		kgo.ProcessFetchPartitionOpts{Topic: r.topic, Partition: number, Offset: from},
		&kmsg.FetchResponseTopicPartition{Partition: number, RecordBatches: b.encoded},
		headerLimiter{decompressor},
		func(metrics kgo.FetchBatchMetrics) { read = metrics })
	switch {
	case errors.Is(decoded.Err, kgo.ErrMaxDecompress):
		return nil, read.UncompressedBytes, fmt.Errorf("it has more than %d bytes when it is decompressed",
			r.client.OptValue(kgo.MaxDecompressBatchBytes))
	case decoded.Err != nil:
		return nil, read.UncompressedBytes, decoded.Err
	case read.NumRecords < int(b.header.NumRecords) && b.end > from: // The client reports no error for this.
		return nil, read.UncompressedBytes, fmt.Errorf("only %d of its %d records can be decoded",
			read.NumRecords, b.header.NumRecords)
	}

	return decoded.Records, read.UncompressedBytes, nil
}

// headerLimiter is a decompressor that fails for a batch with too many headers, before they are decoded.
type headerLimiter struct{ inner kgo.Decompressor }

// Decompress implements kgo.Decompressor.
func (l headerLimiter) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	records, err := l.inner.Decompress(src, codec)
	if headers := commandbatch.Measure(records).Headers; headers > maxBatchHeaders {
		return nil, fmt.Errorf("it has %d headers; at most %d are allowed", headers, maxBatchHeaders)
	}

	return records, err
}

func (r *Reader) recordForUnreadable(p *partition, b batch, first int64, cause error) *kgo.Record {
	reason := fmt.Sprintf("the batch with the offsets %d to %d cannot be read: %v; the value of this dead letter is "+
		"the whole batch; ask the topic's owner to send these records again, and then drop it", first, b.end-1, cause)
	return &kgo.Record{
		Topic:       r.topic,
		Partition:   p.number,
		Offset:      first,
		LeaderEpoch: b.header.PartitionLeaderEpoch,
		Timestamp:   time.UnixMilli(b.header.FirstTimestamp),
		Value:       p.unreadable,
		Headers:     []kgo.RecordHeader{{Key: unreadableHeader, Value: []byte(reason)}},
	}
}

// abortedTransactions contains the first offsets of the aborted transactions that have not ended, by producer ID.
type abortedTransactions map[int64][]int64

// skips reports whether a batch belongs to an aborted transaction. Call it for all batches of a response, in order.
func (a abortedTransactions) skips(header *kmsg.RecordBatch) bool {
	firstOffsets := a[header.ProducerID]
	if header.Attributes&transactionalFlag == 0 || len(firstOffsets) == 0 {
		return false
	}

	hasBegun := func(first int64) bool { return first <= header.FirstOffset }
	if header.Attributes&controlFlag != 0 { // A marker ends the transaction of its producer.
		a[header.ProducerID] = slices.DeleteFunc(firstOffsets, hasBegun)
		return false
	}

	return slices.ContainsFunc(firstOffsets, hasBegun)
}
