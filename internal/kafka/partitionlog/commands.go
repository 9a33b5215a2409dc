package partitionlog

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/commandbatch"
)

// Other programs write to commands topics, and the brokers accept batches that no client can decode. Such a batch must
// neither stop the partition nor hide its commands. So in a commands topic, the decoder returns a record for each
// offset. If it cannot read the command, the record has the header commandbatch.RefusalHeader.

// decodeCommands calls visit with a record for each command of d.batch. It returns only the errors of visit.
func (d *decoder) decodeCommands(visit func(*kgo.Record) error) error {
	batch := &d.batch
	next := batch.FirstOffset
	end := batch.FirstOffset + int64(batch.LastOffsetDelta) + 1
	remaining := int64(batch.NumRecords)
	var visitErr error
	decode := func(fields []byte, refusal string) error {
		headers, err := d.decodeRecord(fields, commandbatch.MaxHeaders)
		if err != nil {
			return err
		}

		// The brokers do not check the offsets within an uncompressed batch.
		if offset := d.record.Offset; offset < next || offset+remaining > end {
			return fmt.Errorf("its sender has given this record the offset %d", offset)
		}

		if headers > commandbatch.MaxHeaders {
			refusal = commandbatch.TooManyHeaders(headers)
		}
		if refusal != "" {
			d.record.Headers = append(d.record.Headers, refusalHeader(refusal))
		}

		next = d.record.Offset + 1
		remaining--
		visitErr = visit(&d.record)
		return visitErr
	}

	err := commandbatch.Read(batch.Records, d.codec(), int(batch.NumRecords), d.maxCommand, decode)
	if err == nil || visitErr != nil {
		return visitErr
	}

	d.record.Timestamp = time.UnixMilli(batch.MaxTimestamp)
	return d.visitUnreadable(next, end, err, visit)
}

// visitDamaged is decodeResponse for a batch that does not match its checksum, so that nothing in it can be trusted.
func (d *decoder) visitDamaged(fetched response, visit func(*kgo.Record) error) error {
	if d.maxCommand == 0 {
		return damageIn(fetched)
	}

	d.isAborted = false
	d.record = kgo.Record{
		Topic:       d.record.Topic,
		Partition:   d.record.Partition,
		LeaderEpoch: unknownEpoch,
		Timestamp:   time.UnixMilli(0),
	}
	return d.visitUnreadable(fetched.from, fetched.next, damageIn(fetched), visit)
}

func damageIn(fetched response) error {
	return fmt.Errorf("the batch at offset %d is damaged: it does not match its checksum", fetched.from)
}

// visitUnreadable calls visit with an empty, refused record for each of the offsets [from, to).
func (d *decoder) visitUnreadable(from, to int64, cause error, visit func(*kgo.Record) error) error {
	header := refusalHeader(fmt.Sprintf("the record cannot be read: %v; send the command again", cause))
	rec := &d.record
	for offset := from; offset < to; offset++ {
		rec.Offset = offset
		rec.Key = nil
		rec.Value = nil
		rec.Headers = append(rec.Headers[:0], header)
		if err := visit(rec); err != nil {
			return err
		}
	}

	return nil
}

func refusalHeader(reason string) kgo.RecordHeader {
	return kgo.RecordHeader{Key: commandbatch.RefusalHeader, Value: []byte(reason)}
}
