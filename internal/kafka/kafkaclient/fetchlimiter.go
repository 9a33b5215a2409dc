package kafkaclient

import (
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// budget is the memory for fetched records in this process, in bytes. All clients that consume share it.
	budget = 64 << 20
	// minShare and maxShare limit the memory that the records of one fetch take, in bytes.
	minShare, maxShare = 1 << 20, 8 << 20
	// heldFetches is how many fetches a client holds per broker: the fetch that is being processed and the fetch that
	// was read ahead.
	heldFetches = 2
	// firstFetch is the size of the first fetch, in bytes. It is small, because it is not yet known how much memory the
	// records need per fetched byte.
	firstFetch = 4 << 10
	// window is how many recently fetched bytes are used to estimate the memory per fetched byte.
	window = 256 << 10
	// batchOverhead is the size of a batch's header. recordOverhead is the memory that a record and its headers take in
	// addition to their content. Both are in bytes.
	batchOverhead, recordOverhead = 61, 512
	// minRatio is the lowest compression ratio that is assumed. Small batches, which are written at low load, compress
	// badly, but the large batches of a backlog may follow at any time.
	minRatio = 8
)

// consumers counts the open clients that consume.
var consumers atomic.Int64

// fetchLimiter is a hook that sets the size of a client's fetches, so that the records of each fetch fit into a share
// of the memory budget.
type fetchLimiter struct {
	client *kgo.Client
	// limit and partitionLimit are kgo.FetchMaxBytes and kgo.FetchMaxPartitionBytes of the client's options.
	limit, partitionLimit int32

	mu              sync.Mutex
	consumes        bool           // whether the client is counted in consumers
	brokers         map[int32]bool // the brokers that have sent records
	fetched, memory int            // recent bytes, as they were fetched and in memory
}

// OnNewClient implements kgo.HookNewClient.
func (b *fetchLimiter) OnNewClient(client *kgo.Client) {
	if b.client != nil {
		return // client was created from the options of b.client, and has a separate fetchLimiter
	}

	b.client = client
	b.brokers = map[int32]bool{}
	b.limit = client.OptValue(kgo.FetchMaxBytes).(int32)
	b.partitionLimit = client.OptValue(kgo.FetchMaxPartitionBytes).(int32)
	b.setFetchSize(firstFetch)
	topics := client.OptValue(kgo.ConsumeTopics).([]string)
	partitions := client.OptValue(kgo.ConsumePartitions).(map[string]map[int32]kgo.Offset)
	b.consumes = len(topics)+len(partitions) > 0
	if b.consumes {
		consumers.Add(1)
	}
}

// OnClientClosed implements kgo.HookClientClosed. A client may be closed more than once.
func (b *fetchLimiter) OnClientClosed(cl *kgo.Client) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if cl == b.client && b.consumes {
		b.consumes = false
		consumers.Add(-1)
	}
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead. The client calls it before it prepares the broker's next fetch.
func (b *fetchLimiter) OnFetchBatchRead(broker kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	memory := batch.UncompressedBytes + batch.NumRecords*recordOverhead
	if batch.CompressionType != 0 {
		memory = max(memory, batch.CompressedBytes*minRatio)
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.brokers[broker.NodeID] = true
	b.fetched += batch.CompressedBytes + batchOverhead
	b.memory += memory + batchOverhead
	share := budget / (heldFetches * len(b.brokers) * int(max(consumers.Load(), 1)))
	share = min(max(share, minShare), maxShare)
	// Convert the share of memory to fetched bytes, with the ratio of the recent fetches.
	b.setFetchSize(share * b.fetched / b.memory)
	// Halving both sums keeps their ratio, and gives later batches more weight.
	if b.fetched > window {
		b.fetched /= 2
		b.memory /= 2
	}
}

// setFetchSize sets the size of the next fetches, in bytes.
func (b *fetchLimiter) setFetchSize(size int) {
	size = max(1, min(size, int(b.limit)))
	b.client.UpdateFetchMaxBytes(int32(size), b.partitionLimit)
}
