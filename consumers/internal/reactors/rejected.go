package reactors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
)

// A broker rejects a whole batch of records if one of them is not acceptable, or if they are too large together. The
// error does not identify a record. The transaction has to be aborted anyway, so the reactor first uses it to write
// ever smaller parts of the failed records. Readers of committed records never see these attempts.

const (
	// isolationTimeout limits the search for rejected events. If time runs out, the next transaction finds the rest.
	isolationTimeout = 3 * time.Second
	// limitDoublingInterval is how often a batchLimit doubles.
	limitDoublingInterval = time.Minute
)

// isolateRejected reports whether a transaction has failed because the target rejected records. If so, it ensures that
// the next attempt gets further: it notes the responsible events in their assignments or, if it finds none, reduces the
// size of transactions. The caller must abort the transaction.
func (t *transactor) isolateRejected(ctx context.Context, tx *transaction, failure error) bool {
	if errors.Is(failure, txn.ErrReceiptTooLarge) {
		if len(tx.sent) == 1 {
			tx.sent[0].assigned.rejected[tx.sent[0].offset] = fmt.Errorf("%w: %w", event.ErrInvalid, failure)
		} else {
			t.limit.set(len(tx.sent) / 2)
		}

		return true
	}

	refused, isRefused := errors.AsType[*txn.RecordError](failure)
	if isRefused && kafkaclient.IsTooLarge(refused) && slices.Contains(t.reactor.deadLetterTopics(), refused.Topic) {
		t.limit.set(tx.deadLettered / 2)
		return tx.deadLettered > 1
	}

	reason := t.target.rejection(failure)
	if reason == nil {
		return false
	}

	isUnwritten := func(rec *kgo.Record) bool { return rec.Offset == txn.Unwritten }
	suspects := slices.DeleteFunc(slices.Clone(tx.sent), func(sent sentEvent) bool {
		return !slices.ContainsFunc(sent.records, isUnwritten)
	})
	if len(suspects) == 0 { // The error comes from a dead-letter topic.
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, isolationTimeout)
	defer cancel()
	if t.bisect(ctx, tx, suspects, reason) == 0 {
		t.limit.set(len(tx.sent) / 2)
		t.reactor.cfg.Logger.Info("the topic has rejected a batch, but none of its events alone; using smaller batches",
			"events", t.limit.events, "error", failure)
	}

	return true
}

// bisect notes the events that are rejected on their own, and returns their number. reason is why the records of all
// suspects together were rejected.
func (t *transactor) bisect(ctx context.Context, tx *transaction, suspects []sentEvent, reason error) (found int) {
	if len(suspects) == 1 {
		suspects[0].assigned.rejected[suspects[0].offset] = reason
		return 1
	}

	middle := len(suspects) / 2
	for _, half := range [][]sentEvent{suspects[:middle], suspects[middle:]} {
		var records []*kgo.Record
		for _, sent := range half {
			records = append(records, sent.records...)
		}

		// Any other error says nothing about these events, so they count as accepted.
		if reason := t.target.rejection(tx.kafka.Probe(ctx, records)); reason != nil {
			found += t.bisect(ctx, tx, half, reason)
		}
	}

	return found
}

// batchLimit limits the number of events in a transaction, for a topic with a small max.message.bytes. The limit grows
// again over time, because the records or the topic may change. The zero value is no limit.
type batchLimit struct {
	events int
	since  time.Time
}

// set sets the limit, but not below 1.
func (l *batchLimit) set(events int) {
	l.events = max(events, 1)
	l.since = time.Now()
}

// apply returns the smaller of n and the current limit.
func (l *batchLimit) apply(n int) int {
	if l.events == 0 || l.events >= n {
		return n
	}

	if time.Since(l.since) >= limitDoublingInterval {
		l.set(2 * l.events)
	}

	return min(n, l.events)
}
