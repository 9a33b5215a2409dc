package kafkaclient

import (
	"context"
	"encoding/binary"
	"errors"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// RecordOverhead is the space in bytes for a record's key, its headers and the batch header, in addition to the largest
// body.
const RecordOverhead = 64 << 10

// IsTooLarge reports whether a batch of records was refused for its size. The records were not stored.
func IsTooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}

// SizeLimits returns the setting max.message.bytes by topic. It omits the topics whose settings cannot be read.
func SizeLimits(ctx context.Context, client *kgo.Client, topics ...string) map[string]int {
	limits := map[string]int{}
	described, _ := kadm.NewClient(client).DescribeTopicConfigs(ctx, topics...)
	for _, topic := range described {
		for _, setting := range topic.Configs {
			if limit, err := strconv.Atoi(setting.MaybeValue()); err == nil && setting.Key == "max.message.bytes" {
				limits[topic.Name] = limit
			}
		}
	}

	return limits
}

// AllowBatches returns the options with which a client can write batches of up to maxBytes.
func AllowBatches(maxBytes int) []kgo.Opt {
	const defaultRequestBytes = 100 << 20
	return []kgo.Opt{
		kgo.ProducerBatchMaxBytes(int32(maxBytes)),
		kgo.BrokerMaxWriteBytes(int32(max(maxBytes, defaultRequestBytes))),
	}
}

// CountFitting returns how many of the first records fit into an uncompressed batch of maxBytes, but at least one.
func CountFitting(records []*kgo.Record, maxBytes int) int {
	// These are upper bounds for the lengths and numbers that Kafka adds.
	const (
		perBatch  = 128
		perRecord = 40
		perHeader = 2 * binary.MaxVarintLen32
	)
	size := perBatch
	for i, record := range records {
		size += perRecord + len(record.Key) + len(record.Value)
		for _, header := range record.Headers {
			size += perHeader + len(header.Key) + len(header.Value)
		}

		if size > maxBytes {
			return max(i, 1)
		}
	}

	return len(records)
}
