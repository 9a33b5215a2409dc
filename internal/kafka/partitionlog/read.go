// Package partitionlog reads one partition of a topic between two offsets, to rebuild a state from the log. A new owner
// of the partition does so behind a barrier, after which no former owner can add to what is read. Then the order
// matters:
//
//  1. StableOffset of the group. After it, no earlier owner can commit any more. (A client that joins the group waits
//     for it on its own.)
//  2. Ends, including open transactions.
//  3. Read up to these ends. A transaction's offset can become visible before the markers of its records (KAFKA-10167),
//     so reading only up to the committed end would miss them.
package partitionlog

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Span is the range of offsets [From, To) of one partition.
type Span struct {
	Topic     string
	Partition int32
	From, To  int64
}

// String returns the span as "topic/3 [0, 17)", for error messages.
func (s Span) String() string {
	return fmt.Sprintf("%s/%d [%d, %d)", s.Topic, s.Partition, s.From, s.To)
}

// Read calls f with the committed records of the span, in order, and returns when it has read the whole span. That may
// take until an open transaction has ended; meanwhile it calls stuck about every second, which can do something about
// it. stuck may be nil. Records, and their bytes, are only valid during the call of f.
//
// Records that retention has deleted are skipped. It also returns when the broker has no more records before the end,
// because compaction has removed the last ones.
//
// Errors wrap event.ErrUnavailable, or are those of ctx and the functions.
func Read(
	ctx context.Context,
	opts []kgo.Opt,
	s Span,
	stuck func(context.Context) error,
	f func(*kgo.Record) error,
) error {
	if s.From >= s.To {
		return nil
	}

	cl, err := kafkaclient.New(opts...)
	if err != nil {
		return fmt.Errorf("read %v: %w", s, err)
	}
	defer cl.Close()
	var fetching sync.WaitGroup
	defer fetching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responses := make(chan response)
	fetching.Go(func() {
		(&fetcher{client: cl, topic: s.Topic, partition: s.Partition, leader: -1}).run(ctx, s.From, s.To, responses)
	})
	d := newDecoder(s)
	next := s.From
	nothing := 0
	since := time.Now()
	for r := range responses {
		if r.err != nil && ctx.Err() == nil {
			return fmt.Errorf("read %v: %w", s, r.err)
		}

		if r.next > next {
			var failed error
			err := d.decodeResponse(r, func(rec *kgo.Record) error {
				if rec.Offset < next || rec.Offset >= s.To {
					return nil
				}

				failed = f(rec)
				return failed
			})
			if failed != nil {
				return failed
			}
			if err != nil {
				return fmt.Errorf("%w: read %v: %w", event.ErrUnavailable, s, err)
			}

			next = r.next
			nothing = 0
			since = time.Now()
			continue
		}

		if r.stable >= s.To {
			nothing++
		}
		if nothing > 1 { // the first of them may have been sent before the end was decided
			return nil
		}

		if stuck != nil && time.Since(since) >= time.Second {
			since = time.Now()
			if err := stuck(ctx); err != nil {
				return fmt.Errorf("read %v: %w", s, err)
			}
		}
	}

	if err := ctx.Err(); err != nil {
		return fmt.Errorf("read %v: %w", s, err)
	}

	return nil
}
