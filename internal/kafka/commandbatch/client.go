package commandbatch

import (
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxResponse is the memory after which the further batches of a fetch response are left for the next fetch, in
	// bytes. A response can contain hundreds of batches that are each just within the limits.
	maxResponse = 32 << 20
	// maxPause is how long a full response delays those of other brokers. Its own broker may never be fetched again.
	maxPause = time.Second
)

// errResponseFull wraps an error that the client retries, so that polls do not return it.
var errResponseFull = fmt.Errorf("the batch is left for the next fetch: %w", kerr.ThrottlingQuotaExceeded)

// ClientOptions returns the options for one client that consumes only commands topics. maxCommand is in bytes.
func ClientOptions(maxCommand int) []kgo.Opt {
	limiter := &responseLimiter{batches: NewDecompressor(maxCommand), byBroker: map[int32]int{}}
	return []kgo.Opt{kgo.WithDecompressor(limiter), kgo.WithHooks(limiter)}
}

// ReaderOptions returns the options for one client that reads one of cqrsflow's topics, and does not decide commands.
func ReaderOptions(topic string) []kgo.Opt {
	if !IsCommandsTopic(topic) {
		return nil
	}

	return ClientOptions(AnyCommand)
}

// responseLimiter stops decompressing while a fetch response is full. The client does not say which response a batch
// belongs to until it has been decompressed, so a full response stops those of all brokers.
type responseLimiter struct {
	batches Decompressor

	mu sync.Mutex
	// unassigned is the memory of the batches whose broker is not known yet. byBroker is the memory of each broker's
	// current response.
	unassigned int
	byBroker   map[int32]int
	// fullBroker has a full response, and nothing is decompressed before pausedUntil.
	fullBroker  int32
	pausedUntil time.Time
}

// Decompress implements kgo.Decompressor.
func (l *responseLimiter) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	l.mu.Lock()
	isPaused := time.Now().Before(l.pausedUntil)
	l.mu.Unlock()
	if isPaused {
		return nil, errResponseFull
	}

	records, memory, err := l.batches.decompress(src, codec)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unassigned += memory
	return records, err
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead. The client calls it after each batch.
func (l *responseLimiter) OnFetchBatchRead(broker kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byBroker[broker.NodeID] += l.unassigned
	l.unassigned = 0
	if l.byBroker[broker.NodeID] > maxResponse {
		l.fullBroker, l.pausedUntil = broker.NodeID, time.Now().Add(maxPause)
	}
}

// OnBrokerWrite implements kgo.HookBrokerWrite. The client fetches again when a broker's response has been polled.
func (l *responseLimiter) OnBrokerWrite(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key != kmsg.Fetch.Int16() {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byBroker, broker.NodeID)
	if l.fullBroker == broker.NodeID {
		l.pausedUntil = time.Time{}
	}
}
