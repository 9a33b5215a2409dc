package reactors

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// acknowledgeAfter is how long the offsets of events that the reactor does not want wait for a transaction that commits
// them, too.
const acknowledgeAfter = time.Second

// wantsNone reports whether all records are markers, or events of known types to which the reactor does not react.
func (t *transactor) wantsNone(fetches kgo.Fetches) bool {
	for rec := range fetches.RecordsAll() {
		typ, _, _ := record.PeekEvent(rec, &t.names)
		if aggregate := t.r.topics[rec.Topic]; !rec.Attrs.IsControl() &&
			(!t.r.knows[aggregate][typ] || t.r.wants[aggregate][typ]) {
			return false
		}
	}

	return true
}

// pass handles a poll that has nothing to react to. It needs no transaction: its offsets are committed with the next
// one, or else on their own. If that fails, the events are at worst read again.
func (t *transactor) pass(ctx context.Context, records int) {
	t.r.idle()
	if records > 0 && t.passed.IsZero() {
		t.passed = time.Now()
	}
	if t.passed.IsZero() || time.Since(t.passed) < acknowledgeAfter {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	if err := t.s.Client().CommitUncommittedOffsets(ctx); err != nil {
		t.r.cfg.Logger.Debug("committing the offsets of unwanted events failed", "error", err)
		t.passed = time.Now()
		return
	}

	t.passed = time.Time{}
}
