// Package kafkaclient creates the Kafka clients of cqrsflow. It limits the memory for fetched records, and shortens the
// delay after a broker has failed.
//
// The Kafka client itself limits only the number of bytes that the brokers send. The records take many times as much
// memory, because batches are decompressed and each record takes about 500 bytes in addition to its content.
package kafkaclient

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// maxBatch is the maximum size of a decompressed batch, in bytes. It has room for the largest event that can be
// configured, 100 MiB. A larger batch would be a mistake or an attack: a few compressed kilobytes can become gigabytes.
// For such a batch, polls return kgo.ErrDecompressTooLarge, and the client reads no further in that partition.
// Readers of commands topics use package commandbatch instead.
const maxBatch = 128 << 20

// New returns a client with the options. The client adjusts the size of its fetches to the memory budget, but never
// exceeds kgo.FetchMaxBytes.
func New(options ...kgo.Opt) (*kgo.Client, error) {
	client, err := kgo.NewClient(withDefaults(options)...)
	if err != nil {
		return nil, err
	}

	notifyReady(client)
	return client, nil
}

// HookClientReady is a hook (kgo.WithHooks) that [New] calls when the client is initialized. A hook that passes the
// client to another goroutine needs it, because kgo calls kgo.HookNewClient while it is still setting up the client's
// consumer. The hook must also implement one of kgo's hook interfaces.
type HookClientReady interface {
	OnClientReady(*kgo.Client)
}

func notifyReady(client *kgo.Client) {
	hooks, _ := client.OptValue(kgo.WithHooks).([]kgo.Hook)
	for _, hook := range hooks {
		if hook, ok := hook.(HookClientReady); ok {
			hook.OnClientReady(client)
		}
	}
}

// withDefaults puts the default options of cqrsflow before the given options, which can therefore override them.
func withDefaults(options []kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.MaxDecompressBatchBytes(maxBatch), kgo.WithHooks(new(fetchLimiter)),
		kgo.MetadataMinAge(metadataMinAge), kgo.RetryBackoffFn(retryBackoff), kgo.MaxVersions(maxVersions()),
	}, options...)
}

// maxVersions returns the newest versions of Kafka's requests that the clients use.
//
// From version 10, the response to OffsetFetch has only the IDs of topics. The client translates them with its cache of
// metadata, which a concurrent request can prune at that moment, because metadataMinAge is short. The offsets then lack
// their topic's name, and the group seems to have no offsets.
var maxVersions = sync.OnceValue(func() *kversion.Versions {
	const lastWithTopicNames = 9
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.OffsetFetch.Int16(), lastWithTopicNames)
	return versions
})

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
