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
	ctx := p.open
	defer close(p.closed)
	defer p.wait.all(fmt.Errorf("%w: shutting down", event.ErrOutcomeUnknown)) // last, when nothing more is sent
	defer p.cl.Close()
	from, byTopic, err := p.outcomeEnds(ctx)
	if err != nil { // only if the publisher closes
		return
	}

	cl, err := kafkaclient.NewReader(p.cfg.Kafka,
		kgo.ConsumePartitions(from),
		kgo.FetchMaxWait(time.Second), // a partition with a new leader waits for the fetch in flight
	)
	if err != nil {
		p.cfg.Logger.Error("publisher: outcomes cannot be read", "error", err)
		p.stop(fmt.Errorf("publisher: outcomes cannot be read: %w", err))
		return
	}
	defer cl.Close()
	close(p.ready)
	var names record.Names
	for {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return
		}

		fetches.EachError(func(topic string, n int32, err error) {
			p.cfg.Logger.Warn("cannot read outcomes", "topic", topic, "partition", n, "error", err)
		})
		for it := fetches.RecordIter(); !it.Done(); {
			r := it.Next()
			aggregate := byTopic[r.Topic]
			o, err := record.ParseOutcome(r, aggregate, &names)
			if err != nil {
				if !errors.Is(err, event.ErrForeign) {
					p.cfg.Logger.Error("cannot read an outcome", "error", err)
				}

				continue
			}

			p.wait.arrived(o)
			if p.cfg.OnOutcome != nil {
				p.cfg.OnOutcome(o)
			}
		}
	}
}

// outcomeEnds returns the ends of the outcomes topics, and their aggregate types. It retries until the brokers answer.
func (p *Publisher) outcomeEnds(ctx context.Context) (map[string]map[int32]kgo.Offset, map[string]string, error) {
	byTopic := map[string]string{}
	var topics []string
	for a, t := range p.types {
		byTopic[t.topics.Outcomes] = a
		topics = append(topics, t.topics.Outcomes)
	}

	for attempt := 0; ; attempt++ {
		listed, err := kadm.NewClient(p.cl).ListEndOffsets(ctx, topics...)
		if err == nil {
			err = listed.Error()
		}

		if err == nil {
			from := map[string]map[int32]kgo.Offset{}
			listed.Each(func(o kadm.ListedOffset) {
				if from[o.Topic] == nil {
					from[o.Topic] = map[int32]kgo.Offset{}
				}

				from[o.Topic][o.Partition] = kgo.NewOffset().At(o.Offset)
			})
			return from, byTopic, nil
		}

		p.cfg.Logger.Warn("publisher: cannot list the ends of the outcomes topics; trying again", "error", err)
		if err := backoff.Wait(ctx, 50*time.Millisecond, 5*time.Second, attempt); err != nil {
			return nil, nil, err
		}
	}
}
