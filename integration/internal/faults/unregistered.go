package faults

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// UnregisteredRecord is a transactional record for a partition that the coordinator does not know about.
type UnregisteredRecord struct {
	TransactionalID string
	ProducerID      int64
	Epoch           int16
	Sequence        int32
	Topic           string
	Partition       int32
}

// ProduceUnregistered writes the record, which leaves a hanging transaction (KIP-664). The client must use version 1 of
// the transaction protocol, and the brokers must run with transaction.partition.verification.enable=false.
func ProduceUnregistered(ctx context.Context, client *kgo.Client, record UnregisteredRecord) error {
	partition := kmsg.NewProduceRequestTopicPartition()
	partition.Partition = record.Partition
	partition.Records = record.encodeBatch()
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID = &record.TransactionalID
	req.Acks = -1
	req.TimeoutMillis = 10_000
	req.Topics = []kmsg.ProduceRequestTopic{
		{Topic: record.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{partition}},
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errors.New("no response for the partition")
	}

	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// encodeBatch encodes a transactional batch with the one record.
func (r UnregisteredRecord) encodeBatch() []byte {
	const transactional = 1 << 4
	record := kmsg.Record{Key: []byte("o-1"), Value: []byte("{}")}
	record.Length = int32(len(record.AppendTo(nil))) - 1 // without the length field, which is one byte here
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1,
		Magic:                2,
		Attributes:           transactional,
		FirstTimestamp:       now,
		MaxTimestamp:         now,
		ProducerID:           r.ProducerID,
		ProducerEpoch:        r.Epoch,
		FirstSequence:        r.Sequence,
		NumRecords:           1,
		Records:              record.AppendTo(nil),
	}

	raw := batch.AppendTo(nil)
	const lengthStart, lengthEnd, crcStart, crcEnd = 8, 12, 17, 21
	binary.BigEndian.PutUint32(raw[lengthStart:], uint32(len(raw)-lengthEnd))
	binary.BigEndian.PutUint32(raw[crcStart:], crc32.Checksum(raw[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}
