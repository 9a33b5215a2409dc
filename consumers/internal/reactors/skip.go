package reactors

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// skippedCommitDelay is how long the reactor waits before it commits the offsets of unwanted events separately. If a
// transaction happens within that time, it commits these offsets, too.
const skippedCommitDelay = time.Second

// wantsNone reports whether all records are transaction markers, or events of known types to which the reactor does not
// react.
func (t *transactor) wantsNone(fetches kgo.Fetches) bool {
	for rec := range fetches.RecordsAll() {
		typ, _, _ := record.PeekEvent(rec, &t.names)
		aggregate := t.reactor.topics[rec.Topic]
		if rec.Attrs.IsControl() {
			continue
		}
		if !t.reactor.knownTypes[aggregate][typ] || t.reactor.wants[aggregate][typ] {
			return false
		}
	}

	return true
}

// skipUnwanted handles a poll without events to react to. Its offsets are committed with the next transaction, or
// separately after skippedCommitDelay. An error ends the session.
func (t *transactor) skipUnwanted(ctx context.Context, recordCount int) error {
	if recordCount > 0 && t.skippedSince.IsZero() {
		t.skippedSince = time.Now()
	}
	if t.skippedSince.IsZero() || time.Since(t.skippedSince) < skippedCommitDelay {
		return nil
	}

	empty, err := t.session.Begin(ctx)
	if err != nil {
		return err
	}

	t.skippedSince = time.Time{}
	if err := empty.Commit(ctx); err != nil {
		t.reactor.cfg.Logger.Debug("committing the offsets of unwanted events failed", "error", err)
		return empty.Abort(ctx) // the events are polled and skipped again
	}

	return nil
}

// HasSkipped reports whether this process has skipped all records of a partition from the offset from up to the offset
// to, which is excluded. The reactor then has nothing to do for them, although their offsets may not be committed yet.
func (r *Reactor) HasSkipped(topic string, partition int32, from, to int64) bool {
	owned := r.assignments.Load()
	owned.mu.Lock()
	defer owned.mu.Unlock()
	assigned := owned.byPartition[topicPartition{topic, partition}]
	return assigned != nil && assigned.skipped.from <= from && to <= assigned.skipped.to
}
