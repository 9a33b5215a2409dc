package publisher

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// run reads the outcomes topics, from their current ends, until the publisher closes. Then it closes the connections
// and ends all remaining waits with event.ErrOutcomeUnknown.
func (p *KafkaTransport) run() {
	ctx := p.lifetime
	defer close(p.closed)
	defer p.waiters.failAll(fmt.Errorf("%w: shutting down", event.ErrOutcomeUnknown)) // runs after the client is closed
	defer p.client.Close()
	startOffsets, aggregateByTopic, err := p.outcomeEnds(ctx)
	if err != nil { // outcomeEnds fails only if the publisher is closed
		return
	}

	reader, err := partitionlog.NewPoller(partitionlog.PollerConfig{
		Kafka: p.cfg.Kafka,
		Consumer: []kgo.Opt{
			kgo.ConsumePartitions(startOffsets),
			kgo.FetchMaxWait(time.Second), // after a leader change, a partition waits until the current fetch returns
		},
		Log: p.cfg.Logger,
	})
	if err != nil {
		p.cfg.Logger.Error("publisher: outcomes cannot be read", "error", err)
		p.stop(fmt.Errorf("publisher: outcomes cannot be read: %w", err))
		return
	}
	defer reader.Close()
	close(p.ready)
	var names record.Names
	parse := func(rec *kgo.Record) (wire.Outcome, error) {
		if rec.Topic == p.cfg.ReplyTopic {
			return record.ParseReply(rec)
		}

		return record.ParseOutcome(rec, aggregateByTopic[rec.Topic], &names)
	}
	for {
		fetches := reader.Poll(ctx, 0)
		if ctx.Err() != nil {
			return
		}

		fetches.EachError(func(topic string, partition int32, err error) {
			p.cfg.Logger.Warn("cannot read outcomes", "topic", topic, "partition", partition, "error", err)
		})
		for it := fetches.RecordIter(); !it.Done(); {
			rec := it.Next()
			outcome, err := parse(rec)
			if err != nil {
				if !errors.Is(err, wire.ErrForeign) {
					p.cfg.Logger.Error("cannot read an outcome", "error", err)
				}

				continue
			}

			p.backlog.decided(queueKey{outcome.Address().Log(), outcome.Partition}, outcome.CommandOffset)
			p.waiters.deliver(outcome)
			if p.cfg.OnOutcome != nil {
				p.cfg.OnOutcome(outcome)
			}
		}
	}
}

// outcomeEnds returns the end offsets of the outcomes topics, and the aggregate type of each topic. It retries until it
// succeeds or ctx ends.
func (p *KafkaTransport) outcomeEnds(ctx context.Context) (map[string]map[int32]kgo.Offset, map[string]string, error) {
	aggregateByTopic := map[string]string{}
	var topics []string
	for aggregate, target := range p.targets {
		aggregateByTopic[target.topics.Outcomes] = aggregate
		topics = append(topics, target.topics.Outcomes)
	}

	if p.cfg.ReplyTopic != "" {
		topics = []string{p.cfg.ReplyTopic}
	}

	const (
		minPause = 50 * time.Millisecond
		maxPause = 5 * time.Second
	)
	for attempt := 0; ; attempt++ {
		ends, err := p.listEndOffsets(ctx, topics)
		if err == nil {
			return ends, aggregateByTopic, nil
		}
		if ctx.Err() != nil {
			return nil, nil, ctx.Err()
		}

		p.cfg.Logger.Warn("publisher: cannot list the ends of the outcomes topics; trying again", "error", err)
		if err := backoff.Wait(ctx, minPause, maxPause, attempt); err != nil {
			return nil, nil, err
		}
	}
}

// listEndOffsets makes one attempt to read the end offsets, by topic and partition.
func (p *KafkaTransport) listEndOffsets(ctx context.Context, topics []string) (map[string]map[int32]kgo.Offset, error) {
	listed, err := kafkaclient.Complete(kadm.NewClient(p.client).ListEndOffsets(ctx, topics...))
	if err != nil {
		return nil, err
	}

	ends := map[string]map[int32]kgo.Offset{}
	listed.Each(func(o kadm.ListedOffset) {
		if ends[o.Topic] == nil {
			ends[o.Topic] = map[int32]kgo.Offset{}
		}

		ends[o.Topic][o.Partition] = kgo.NewOffset().At(o.Offset)
	})
	return ends, nil
}
