//go:build integration || full

package history_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

// eventsOf returns a tenant's events with the numbers from first up to end. A stream has four, and a command two.
func eventsOf(tenant string, first, end int) (events []event.Recorded) {
	for n := first; n < end; n++ {
		events = append(events, event.Recorded{Envelope: event.Envelope{
			Aggregate: "box", Tenant: tenant, Stream: event.StreamID(fmt.Sprint("b-", n/4)),
			Version: event.Version(n%4 + 1), Partition: int32(n / 4 % 2), RecordedTime: time.Unix(int64(n), 0),
			CausationID: fmt.Sprint("c-", n/2), LastOfCommand: n%2 == 1,
		}})
	}

	return events
}

// write calls f in a transaction, as a sink does.
func write(t *testing.T, store *postgres.Store, f func(pgx.Tx) error) {
	t.Helper()
	options := pgx.TxOptions{BeginQuery: "BEGIN; SET LOCAL search_path = cqrsflow_history_v1"}
	require.NoError(t, pgx.BeginTxFunc(t.Context(), store.Pool(), options, f))
}

func copyEvents(t *testing.T, store *postgres.Store, events []event.Recorded) {
	t.Helper()
	write(t, store, func(tx pgx.Tx) error {
		return history.Model{}.Apply(t.Context(), tx, &readmodel.Batch{Events: events})
	})
}

func TestALargeBatchAddsTwoIndexEntriesForMostEvents(t *testing.T) {
	store := openMigratedStore(t)
	versions, err := store.Versions(history.Model{})
	require.NoError(t, err)
	require.NoError(t, versions.Index(t.Context(), 1))

	copyEvents(t, store, eventsOf("", 0, 4000))

	pgtest.Exec(t, store.Pool(), "ANALYZE cqrsflow_history_v1.events")
	entries := count(t, store, `SELECT sum(reltuples)::bigint
		FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_am am ON am.oid = relam
		WHERE indrelid = 'cqrsflow_history_v1.events'::regclass AND amname = 'btree'`)
	assert.InDelta(t, 2*4000, entries, 200)
}

func TestASummaryIsExactAfterLargeAndSmallBatches(t *testing.T) {
	store := openMigratedStore(t)
	assertSummary := func(tenant string, events int64) {
		t.Helper()
		ctx := principal.NewContext(t.Context(), principal.Principal{Kind: principal.User, ID: "ada", Tenant: tenant})
		types := []*aggregates.Type{{Name: "box", Tenanted: true}}
		summary, err := readstore.NewHistory(store.Pool(), nil).Summary(ctx, types)
		require.NoError(t, err)

		exactly := func(n int64) operator.Count { return operator.Count{Value: n, Precision: operator.Exact} }
		assert.Equal(t, []readstore.Totals{{
			Aggregate: "box", Streams: exactly(events / 4), Events: exactly(events), Accepted: exactly(events / 2),
			Refused: exactly(0),
		}}, summary.Totals)
		require.Len(t, summary.Latest, 10)
		for i, latest := range summary.Latest {
			assert.Equal(t, events-1-int64(i), latest.RecordedTime.Unix())
		}
	}

	copyEvents(t, store, append(eventsOf("initech", 0, 12), eventsOf("acme", 0, 4000)...))
	assertSummary("initech", 12)
	assertSummary("acme", 4000)

	var statements pgx.Batch
	small := &readmodel.Batch{Events: eventsOf("acme", 4000, 4008)}
	require.NoError(t, history.Model{}.Queue(t.Context(), &statements, small, readmodel.Tables{}))
	write(t, store, func(tx pgx.Tx) error { return tx.SendBatch(t.Context(), &statements).Close() })
	assertSummary("acme", 4008)
}
