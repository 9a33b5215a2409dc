// Package kafkaclient creates the Kafka clients of cqrsflow. It bounds the memory that fetched records take, and the
// time that a broker's failure costs.
//
// The Kafka client itself limits only the number of bytes that the brokers send. The records take many times as much
// memory, because batches are decompressed and each record takes about 500 bytes in addition to its content.
package kafkaclient

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// maxBatch is the maximum size of a decompressed batch, in bytes. It has room for the largest event that can be
// configured, 100 MiB. A larger batch would be a mistake or an attack: a few kilobytes can become gigabytes. Polls then
// return kgo.ErrDecompressTooLarge, and the client reads no further in that partition.
const maxBatch = 128 << 20

// New returns a client with the options. kgo.FetchMaxBytes remains an upper limit.
func New(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(withDefaults(options)...)
}

// NewSession is New for a client that consumes in a group and produces in transactions.
func NewSession(options ...kgo.Opt) (*kgo.GroupTransactSession, error) {
	return kgo.NewGroupTransactSession(withDefaults(options)...)
}

func withDefaults(options []kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.MaxDecompressBatchBytes(maxBatch), kgo.WithHooks(new(fetchLimiter)),
		kgo.MetadataMinAge(metadataMinAge), kgo.RetryBackoffFn(retryBackoff),
	}, options...)
}

// metadataMinAge is the minimum time between a client's metadata requests. After most errors, the client waits for new
// metadata before it writes or reads a partition again. That includes CONCURRENT_TRANSACTIONS, which busy brokers
// return all the time. The client's default is 5 s.
const metadataMinAge = 100 * time.Millisecond

// retryBackoff returns the pause after a number of failures, with jitter. The client's default grows to 5 s, which
// would delay the switch to a new leader by that long.
func retryBackoff(failures int) time.Duration {
	const (
		step     = 250 * time.Millisecond
		maxSteps = 4
	)
	steps := min(max(failures, 1), maxSteps)
	pause := time.Duration(steps) * step
	return pause - rand.N(pause/4)
}
