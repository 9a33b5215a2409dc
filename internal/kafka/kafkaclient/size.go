package kafkaclient

import (
	"context"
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
