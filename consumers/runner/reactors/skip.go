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

// skipUnwanted handles a poll without events to react to. Such a poll needs no transaction: its offsets are committed
// with the next transaction, or separately after skippedCommitDelay. If that commit fails, the events are at worst read
// again.
func (t *transactor) skipUnwanted(ctx context.Context, recordCount int) {
	t.reactor.clearFailure()
	if recordCount > 0 && t.skippedSince.IsZero() {
		t.skippedSince = time.Now()
	}
	if t.skippedSince.IsZero() || time.Since(t.skippedSince) < skippedCommitDelay {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	if err := t.session.Client().CommitUncommittedOffsets(ctx); err != nil {
		t.reactor.cfg.Logger.Debug("committing the offsets of unwanted events failed", "error", err)
		t.skippedSince = time.Now()
		return
	}

	t.skippedSince = time.Time{}
}
