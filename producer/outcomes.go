package producer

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
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// run reads the outcomes topics, from their current ends, until the publisher closes. Then it closes the connections
// and ends all remaining waits with event.ErrOutcomeUnknown.
func (p *Publisher) run() {
	ctx := p.lifetime
	defer close(p.closed)
	defer p.waiters.failAll(fmt.Errorf("%w: shutting down", event.ErrOutcomeUnknown)) // runs after the client is closed
	defer p.client.Close()
	from, byTopic, err := p.outcomeEnds(ctx)
	if err != nil { // outcomeEnds fails only if the publisher is closed
		return
	}

	reader, err := kafkaclient.NewReader(p.cfg.Kafka,
		kgo.ConsumePartitions(from),
		kgo.FetchMaxWait(time.Second), // after a leader change, a partition waits until the current fetch returns
	)
	if err != nil {
		p.cfg.Logger.Error("publisher: outcomes cannot be read", "error", err)
		p.stop(fmt.Errorf("publisher: outcomes cannot be read: %w", err))
		return
	}
	defer reader.Close()
	close(p.ready)
	var names record.Names
	for {
		fetches := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			return
		}

		fetches.EachError(func(topic string, partition int32, err error) {
			p.cfg.Logger.Warn("cannot read outcomes", "topic", topic, "partition", partition, "error", err)
		})
		for it := fetches.RecordIter(); !it.Done(); {
			r := it.Next()
			aggregate := byTopic[r.Topic]
			outcome, err := record.ParseOutcome(r, aggregate, &names)
			if err != nil {
				if !errors.Is(err, event.ErrForeign) {
					p.cfg.Logger.Error("cannot read an outcome", "error", err)
				}

				continue
			}

			p.waiters.deliver(outcome)
			if p.cfg.OnOutcome != nil {
				p.cfg.OnOutcome(outcome)
			}
		}
	}
}

// outcomeEnds returns the end offsets of the outcomes topics, and the aggregate type of each topic. It retries until it
// succeeds or ctx ends.
func (p *Publisher) outcomeEnds(ctx context.Context) (map[string]map[int32]kgo.Offset, map[string]string, error) {
	byTopic := map[string]string{}
	var topics []string
	for aggregate, t := range p.targets {
		byTopic[t.topics.Outcomes] = aggregate
		topics = append(topics, t.topics.Outcomes)
	}

	for attempt := 0; ; attempt++ {
		ends, err := p.listEndOffsets(ctx, topics)
		if err == nil {
			return ends, byTopic, nil
		}

		p.cfg.Logger.Warn("publisher: cannot list the ends of the outcomes topics; trying again", "error", err)
		if err := backoff.Wait(ctx, 50*time.Millisecond, 5*time.Second, attempt); err != nil {
			return nil, nil, err
		}
	}
}

func (p *Publisher) listEndOffsets(ctx context.Context, topics []string) (map[string]map[int32]kgo.Offset, error) {
	listed, err := kadm.NewClient(p.client).ListEndOffsets(ctx, topics...)
	if err != nil {
		return nil, err
	}

	if err := listed.Error(); err != nil {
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
