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
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// commitTimeout limits one commit to the consumer group.
const commitTimeout = 3 * time.Second

// unknownEpoch is Kafka's value for an offset whose leader epoch is not known.
const unknownEpoch = -1

// commits commits the sinks' progress to the consumer group. These offsets are mainly for lag tools, because a runner
// continues from the sinks' checkpoints. Commits are therefore batched, and failures are only logged.
type commits struct {
	client *kgo.Client
	log    *slog.Logger

	// sending is held during a commit, so that a revocation can wait until the current commit has ended.
	sending sync.Mutex

	mu struct {
		sync.Mutex
		// dirty contains the offsets that have not been committed yet, by topic and partition number.
		dirty map[string]map[int32]kgo.EpochOffset
		// forgotten contains the partitions for which forget was called since the last commit began. If that commit
		// fails, their offsets must not be marked again.
		forgotten map[partitionKey]bool
		// metadata contains the metadata to commit with the offsets of a sink with Config.Once.
		metadata map[partitionKey]string
	}
}

// mark records the offset to commit for a partition. All records before the offset next have been applied.
func (c *commits) mark(p readmodel.Partition, next int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.dirty == nil {
		c.mu.dirty = map[string]map[int32]kgo.EpochOffset{}
	}
	if c.mu.dirty[p.Topic] == nil {
		c.mu.dirty[p.Topic] = map[int32]kgo.EpochOffset{}
	}

	c.mu.dirty[p.Topic][p.Number] = kgo.EpochOffset{Epoch: unknownEpoch, Offset: next}
}

// setMetadata sets the metadata of a partition's next commits.
func (c *commits) setMetadata(p readmodel.Partition, metadata string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.metadata == nil {
		c.mu.metadata = map[partitionKey]string{}
	}

	c.mu.metadata[partitionKey{p.Topic, p.Number}] = metadata
}

// withMetadata returns a context that makes a commit include the metadata of its partitions.
func withMetadata(ctx context.Context, metadata map[partitionKey]string) context.Context {
	return kgo.PreCommitFnContext(ctx, func(request *kmsg.OffsetCommitRequest) error {
		for _, topic := range request.Topics {
			for i, partition := range topic.Partitions {
				if text, found := metadata[partitionKey{topic.Topic, partition.Partition}]; found {
					topic.Partitions[i].Metadata = &text
				}
			}
		}

		return nil
	})
}

// forget drops the uncommitted offset of a partition that this member no longer owns.
func (c *commits) forget(p readmodel.Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.mu.dirty[p.Topic], p.Number)
	if c.mu.forgotten != nil {
		c.mu.forgotten[partitionKey{p.Topic, p.Number}] = true
	}
}

// flush commits the marked offsets.
func (c *commits) flush(ctx context.Context) {
	c.sending.Lock()
	defer c.sending.Unlock()
	c.mu.Lock()
	dirty := c.mu.dirty
	ctx = withMetadata(ctx, maps.Clone(c.mu.metadata))
	c.mu.dirty = nil
	c.mu.forgotten = map[partitionKey]bool{}
	c.mu.Unlock()
	for topic, partitions := range dirty {
		if len(partitions) == 0 {
			delete(dirty, topic)
		}
	}

	if len(dirty) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()

	var commitErr error
	onDone := func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
		if err != nil {
			commitErr = err
			return
		}

		commitErr = firstCommitError(resp)
	}
	c.client.CommitOffsetsSync(ctx, dirty, onDone)
	if commitErr != nil {
		c.log.Debug("committing offsets to the group failed; the next commit includes them", "error", commitErr)
		c.restore(dirty)
	}
}

// firstCommitError returns the error of the first partition whose offset was not committed, or nil.
func firstCommitError(resp *kmsg.OffsetCommitResponse) error {
	for _, topic := range resp.Topics {
		for _, partition := range topic.Partitions {
			if err := kerr.ErrorForCode(partition.ErrorCode); err != nil {
				return err
			}
		}
	}

	return nil
}

// restore marks the offsets of a failed commit again, so that the next commit includes them. A newer offset of the same
// partition takes priority. Partitions that this member no longer owns are left out, because their new owner may have
// committed a higher offset.
func (c *commits) restore(dirty map[string]map[int32]kgo.EpochOffset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.mu.forgotten {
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

// run commits the marked offsets at the given interval until ctx ends.
func (c *commits) run(ctx context.Context, interval time.Duration) {
	for backoff.Sleep(ctx, interval) == nil {
		c.flush(ctx)
	}
}
