package commandbatch

import (
	"bytes"
	"io"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxBatch limits the memory of a batch that a consumer decodes, in bytes. It must not exceed minRecordLimit, so
	// that a consumer and Read return the same records.
	maxBatch = 16 << 20
	// maxResponse is the memory after which a consumer decodes no further batch of a fetch response, in bytes. A
	// response can contain hundreds of batches that are each just within the limit.
	maxResponse = 32 << 20
	// maxPause is how long a full response affects those of other brokers. Its own broker may never be fetched again.
	maxPause = time.Second
)

// ClientOptions returns the options for one client that consumes only commands topics. If it does not decompress a
// batch, a poll returns kgo.ErrDecompressTooLarge, and the client stops in that partition until it gets a new offset.
//
// Uncompressed batches need no limit, because the brokers limit their size.
func ClientOptions() []kgo.Opt {
	limiter := &responseLimiter{byBroker: map[int32]int{}}
	return []kgo.Opt{kgo.WithDecompressor(limiter), kgo.WithHooks(limiter)}
}

// responseLimiter stops decompressing while a fetch response is full. The client does not say which response a batch
// belongs to until it has been decompressed, so a full response stops those of all brokers.
type responseLimiter struct {
	mu sync.Mutex
	// unassigned is the memory of the batches whose broker is not known yet. byBroker is the memory of each broker's
	// current response.
	unassigned int
	byBroker   map[int32]int
	// fullBroker has a full response, and nothing is decompressed before pausedUntil.
	fullBroker  int32
	pausedUntil time.Time
}

// Decompress implements kgo.Decompressor. Its only error is kgo.ErrMaxDecompress, because the client documents no
// other. After a retriable error, for example, it drops the records that it has decoded, and does not fetch them again.
func (l *responseLimiter) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	l.mu.Lock()
	isPaused := time.Now().Before(l.pausedUntil)
	l.mu.Unlock()
	if isPaused {
		return nil, kgo.ErrMaxDecompress
	}

	records, ok := decompressSmall(src, codec)
	memory := Measure(records).Memory()
	if !ok || memory > maxBatch {
		return nil, kgo.ErrMaxDecompress
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.unassigned += memory
	return records, nil
}

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// decompressSmall returns the records of a batch, unless they are damaged or could take much memory.
func decompressSmall(src []byte, codec kgo.CompressionCodecType) (records []byte, ok bool) {
	if codec == kgo.CodecSnappy {
		records, err := snappy.Decompress(src, codec)
		return records, err == nil
	}

	const maxBytes = maxBatch / 2
	buffer := buffers.Get().(*bytes.Buffer)
	defer buffers.Put(buffer)
	buffer.Reset()
	err := withStream(src, codec, func(stream io.Reader) error {
		_, err := buffer.ReadFrom(io.LimitReader(stream, maxBytes))
		return err
	})
	if err != nil || buffer.Len() == maxBytes {
		return nil, false
	}

	return bytes.Clone(buffer.Bytes()), true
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
