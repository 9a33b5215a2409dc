// Package partitionlog reads partitions without skipping a record. [Read] reads one partition between two offsets, for
// example to rebuild a state from the log. A [Poller] follows many partitions as they grow.
//
// A new owner of a partition must be sure that no former owner can add records to the range that it reads. So it
// takes these steps in this order:
//
//  1. Call StableOffset for the group. Afterwards, no former owner can commit. (A client that joins the group waits for
//     the stable offset automatically.)
//  2. Call Ends, whose result includes open transactions.
//  3. Call Read up to these ends. A transaction's offset can become visible before the markers of its records
//     (KAFKA-10167), so reading only up to the committed end would miss those records. (A marker is the control record
//     that ends a transaction in a partition.)
package partitionlog

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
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

// Read calls visit with the committed records of the span, in order, and returns when it has read the whole span. A
// record and its bytes are valid only during the call of visit.
//
// Any number of calls can share a client. The client should not fetch as a consumer, because Read would have to wait
// for these fetches.
//
// Read may have to wait until an open transaction has ended. Meanwhile it calls onStuck about every second, so that the
// caller can end the transaction. onStuck may be nil.
//
// Read skips records that retention has deleted. Except in the topics of commands, events and outcomes, it also returns
// when the broker has no more records before the end of the span, because compaction has removed the last records.
//
// Errors wrap event.ErrUnavailable, or come from ctx, onStuck or visit.
func Read(
	ctx context.Context,
	client *kgo.Client,
	span Span,
	onStuck func(context.Context) error,
	visit func(*kgo.Record) error,
) error {
	return read(ctx, newFetcher(client, span), span, newDecoder(span), onStuck, visit)
}

// ReadUncommitted is like Read, but also visits the records of open and aborted transactions, so it never waits.
func ReadUncommitted(ctx context.Context, client *kgo.Client, span Span, visit func(*kgo.Record) error) error {
	source := newFetcher(client, span)
	source.uncommitted = true
	records := newDecoder(span)
	records.includesAborted = true
	return read(ctx, source, span, records, nil, visit)
}

// ReadWithAborted is like Read, but also visits the records of aborted transactions.
func ReadWithAborted(
	ctx context.Context,
	client *kgo.Client,
	span Span,
	onStuck func(context.Context) error,
	visit func(rec *kgo.Record, isAborted bool) error,
) error {
	records := newDecoder(span)
	records.includesAborted = true
	return read(ctx, newFetcher(client, span), span, records, onStuck, func(rec *kgo.Record) error {
		return visit(rec, records.isAborted)
	})
}

// read visits those records of the span that the decoder selects.
func read(
	ctx context.Context,
	source *fetcher,
	span Span,
	records *decoder,
	onStuck func(context.Context) error,
	visit func(*kgo.Record) error,
) error {
	if span.From >= span.To {
		return nil
	}

	var fetching sync.WaitGroup
	defer fetching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responses := make(chan response)
	fetching.Go(func() { source.run(ctx, span.From, span.To, responses) })
	next := span.From
	emptyFetches := 0
	waitingSince := time.Now()
	for fetched := range responses {
		if fetched.err != nil && ctx.Err() == nil {
			return fmt.Errorf("read %v: %w", span, fetched.err)
		}

		if fetched.next > next {
			var callbackErr error
			err := records.decodeResponse(fetched, func(rec *kgo.Record) error {
				if rec.Offset < next || rec.Offset >= span.To {
					return nil
				}

				callbackErr = visit(rec)
				return callbackErr
			})
			if callbackErr != nil {
				return callbackErr
			}
			if err != nil {
				return fmt.Errorf("%w: read %v: %w", event.ErrUnavailable, span, err)
			}

			next = fetched.next
			emptyFetches = 0
			waitingSince = time.Now()
			continue
		}

		// The response contains nothing new. If no open transaction is in the way, the remaining records do not exist,
		// or the broker could not get them from tiered storage in time.
		if fetched.stable >= span.To {
			emptyFetches++
		}
		if emptyFetches > 1 && mayBeCompacted(span.Topic) { // the first may be from before a transaction has ended
			return nil
		}
		if emptyFetches > maxEmptyFetches {
			return fmt.Errorf("%w: read %v: the broker returns no records from offset %d on",
				event.ErrUnavailable, span, next)
		}

		if onStuck != nil && time.Since(waitingSince) >= time.Second {
			waitingSince = time.Now()
			if err := onStuck(ctx); err != nil {
				return fmt.Errorf("read %v: %w", span, err)
			}
		}
	}

	if err := ctx.Err(); err != nil {
		return fmt.Errorf("read %v: %w", span, err)
	}

	return nil
}

// maxEmptyFetches is the number of responses without the expected records after which a read fails. That takes about as
// long as fetchRetryTimeout.
const maxEmptyFetches = int(fetchRetryTimeout / maxIdlePause)

// mayBeCompacted reports whether a topic may lack records between its start and its end.
func mayBeCompacted(topic string) bool {
	return !slices.Contains([]string{".commands", ".events", ".outcomes"}, path.Ext(topic))
}

// errMatch ends the read of Find.
var errMatch = errors.New("found a matching record")

// Find reads the span like Read, until match returns true for a record, and reports whether that has happened.
func Find(ctx context.Context, client *kgo.Client, span Span, match func(*kgo.Record) bool) (bool, error) {
	err := Read(ctx, client, span, nil, func(rec *kgo.Record) error {
		if match(rec) {
			return errMatch
		}

		return nil
	})
	if errors.Is(err, errMatch) {
		return true, nil
	}

	return false, err
}

// Records iterates over the records that Read would visit. A record is valid only during its iteration. An error ends
// the sequence.
func Records(ctx context.Context, client *kgo.Client, span Span) iter.Seq2[*kgo.Record, error] {
	return func(yield func(*kgo.Record, error) bool) {
		if _, err := Find(ctx, client, span, func(rec *kgo.Record) bool { return !yield(rec, nil) }); err != nil {
			yield(nil, err)
		}
	}
}
