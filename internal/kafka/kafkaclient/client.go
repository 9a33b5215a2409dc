// Package kafkaclient creates the Kafka clients of cqrsflow. It bounds the memory that fetched records take, and the
// time that a broker's failure costs.
//
// The Kafka client itself bounds a fetch by what the brokers send. In memory, that becomes many times as much: batches
// are decompressed, and each record takes about 500 bytes besides its content.
package kafkaclient

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// maxBatch is the most that a batch may decompress to, in bytes. It has room for the largest event that can be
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

// metadataMinAge is how soon a client may ask for metadata again. After most errors, it waits for that before it writes or
// reads a partition again, also after CONCURRENT_TRANSACTIONS, which busy brokers answer all the time. Its default is 5
// s.
const metadataMinAge = 100 * time.Millisecond

// retryBackoff returns the pause after some failures, with jitter. The client's own grows to 5 s, for which a new leader would
// then wait.
func retryBackoff(failures int) time.Duration {
	pause := time.Duration(min(max(failures, 1), 4)) * 250 * time.Millisecond
	return pause - rand.N(pause/4)
}
