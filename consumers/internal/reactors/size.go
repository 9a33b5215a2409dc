package reactors

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/topology"
)

// producerOptions returns the options with which a client can write the largest command.
func (r *Reactor) producerOptions() []kgo.Opt {
	if r.cfg.Outbound != nil {
		return nil
	}

	return kafkaclient.AllowBatches(maxsize.Command(r.cfg.EventBytes) + kafkaclient.RecordOverhead)
}

// readBatchBytes returns the size of the batches that all commands topics of the targets accept. Kafka refuses a whole
// batch, so a larger command must be sent alone.
func (r *Reactor) readBatchBytes(ctx context.Context) int {
	const (
		kafkaDefault = 1 << 20
		minBytes     = 512 // A closed topic has a lower limit, until it is opened again.
	)
	if len(r.cfg.Targets) == 0 {
		return kafkaDefault
	}

	var topics []string
	for _, target := range r.cfg.Targets {
		topics = append(topics, topology.TopicsOf(r.cfg.Prefix, target).Commands)
	}

	lowest := kafkaDefault
	for _, limit := range kafkaclient.SizeLimits(ctx, r.cfg.Admin, topics...) {
		if limit >= minBytes {
			lowest = min(lowest, limit)
		}
	}

	return lowest
}
