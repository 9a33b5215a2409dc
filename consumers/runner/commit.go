package runner

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// commits commits the sinks' progress to the consumer group. Only lag tools read it, since a runner continues from
// the sinks' checkpoints. So commits are batched, and failures are only logged.
type commits struct {
	client *kgo.Client
	log    *slog.Logger

	// sending is held during a commit, so that a revocation can wait for one in flight.
	sending sync.Mutex

	mu struct {
		sync.Mutex
		dirty map[string]map[int32]kgo.EpochOffset
		// gone are partitions that were forgotten since the last commit began, which may include them.
		gone map[partitionKey]bool
	}
}

// mark records that a partition has been applied up to next, exclusive.
func (c *commits) mark(p Partition, next int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.dirty == nil {
		c.mu.dirty = map[string]map[int32]kgo.EpochOffset{}
	}
	if c.mu.dirty[p.Topic] == nil {
		c.mu.dirty[p.Topic] = map[int32]kgo.EpochOffset{}
	}

	c.mu.dirty[p.Topic][p.Number] = kgo.EpochOffset{Epoch: -1, Offset: next}
}

// forget drops the mark of a partition that is no longer owned.
func (c *commits) forget(p Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.mu.dirty[p.Topic], p.Number)
	if c.mu.gone != nil {
		c.mu.gone[partitionKey{p.Topic, p.Number}] = true
	}
}

// flush commits the marked offsets.
func (c *commits) flush(ctx context.Context) {
	c.sending.Lock()
	defer c.sending.Unlock()
	c.mu.Lock()
	dirty := c.mu.dirty
	c.mu.dirty, c.mu.gone = nil, map[partitionKey]bool{}
	c.mu.Unlock()
	for topic, partitions := range dirty {
		if len(partitions) == 0 {
			delete(dirty, topic)
		}
	}

	if len(dirty) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var failed error
	c.client.CommitOffsetsSync(ctx, dirty,
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
			failed = err
			for i := 0; failed == nil && i < len(resp.Topics); i++ {
				for _, p := range resp.Topics[i].Partitions {
					if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
						failed = err
					}
				}
			}
		})
	if failed != nil {
		c.log.Debug("committing offsets to the group failed; the next commit includes them", "error", failed)
		c.restore(dirty)
	}
}

// restore marks the offsets of a failed commit again, unless a newer one is marked or the partition is no longer
// owned. In the latter case, another member may have committed more by then.
func (c *commits) restore(dirty map[string]map[int32]kgo.EpochOffset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.mu.gone {
		delete(dirty[p.topic], p.number)
	}

	for topic, partitions := range c.mu.dirty {
		if dirty[topic] == nil {
			dirty[topic] = partitions
			continue
		}

		maps.Copy(dirty[topic], partitions)
	}

	c.mu.dirty = dirty
}

func (c *commits) run(ctx context.Context, every time.Duration) {
	for backoff.Sleep(ctx, every) == nil {
		c.flush(ctx)
	}
}
