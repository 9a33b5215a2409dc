package readstore_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

var (
	sharedType   = &aggregates.Type{Name: "shared"}
	tenantedType = &aggregates.Type{Name: "tenanted", Tenanted: true}
)

// addStreams adds streams of equal length to the history. Each command has two events, and the events are a second
// apart, from the first day on.
func addStreams(s *enginetest.Side, aggregate, tenant string, streams, length int) {
	s.Exec(`INSERT INTO cqrsflow_history_v1.events (aggregate, tenant, stream, version, type, recorded_time, data,
			causation_id, last_of_command, command_offset, partition, event_offset)
		SELECT $1, $2, 's-' || n / $4, n % $4 + 1, 'test.v1.Happened', $5::timestamptz + n * interval '1 second',
			convert_to(repeat('x', 100), 'UTF8'), 'command-' || n / 2, n % 2 = 1, n / 2, 0, n
		FROM generate_series(0, $3::int * $4::int - 1) AS n`, aggregate, tenant, streams, length, day(1))
	s.Exec(`INSERT INTO cqrsflow_history_v1.totals (aggregate, tenant, partition, streams, events, commands)
		VALUES ($1, $2, 0, $3, $4, $5)`, aggregate, tenant, streams, streams*length, streams*length/2)
}

// addOutcomes adds outcomes without events to the history.
func addOutcomes(s *enginetest.Side, aggregate, tenant string, count int, kind event.Kind, isReplayed bool) {
	s.Exec(`INSERT INTO cqrsflow_history_v1.eventless (aggregate, tenant, stream, command_id, kind, replayed, version,
			recorded_time, partition, command_offset, outcome_offset, dead_lettered)
		SELECT $1, $2, 's-0', 'command-' || n, $4, $5, 0, now(), 0, n,
			n + (SELECT count(*) FROM cqrsflow_history_v1.eventless), false
		FROM generate_series(1, $3::int) AS n`, aggregate, tenant, count, int(kind), isReplayed)
}

func summarize(t *testing.T, history *readstore.History, tenant string, types ...*aggregates.Type) readstore.Summary {
	t.Helper()
	summary, err := history.Summary(inTenant(t, tenant), types)
	require.NoError(t, err)
	return summary
}

func inTenant(t *testing.T, tenant string) context.Context {
	return principal.NewContext(t.Context(), principal.Principal{Kind: principal.User, ID: "ada", Tenant: tenant})
}

func exactTotals(aggregate string, streams, events, accepted, refused int64) readstore.Totals {
	exactly := func(n int64) operator.Count { return operator.Count{Value: n, Precision: operator.Exact} }
	return readstore.Totals{
		Aggregate: aggregate,
		Streams:   exactly(streams),
		Events:    exactly(events),
		Accepted:  exactly(accepted),
		Refused:   exactly(refused),
	}
}

func latestOf(summary readstore.Summary) (names []string) {
	for _, e := range summary.Latest {
		names = append(names, fmt.Sprintf("%s/%s/%d", e.Aggregate, e.Stream, e.Version))
	}

	return names
}

func TestASummaryCoversOnlyItsTypesAndItsTenant(t *testing.T) {
	s, pool := side(t)
	history := readstore.NewHistory(pool, nil)
	addStreams(s, "shared", "", 1, 2)
	addStreams(s, "tenanted", "acme", 2, 2)
	addStreams(s, "tenanted", "globex", 30, 2)
	addStreams(s, "secret", "", 40, 2)
	addOutcomes(s, "tenanted", "acme", 3, event.Rejected, false)
	addOutcomes(s, "tenanted", "acme", 1, event.Accepted, false)
	addOutcomes(s, "tenanted", "acme", 5, event.Accepted, true)
	addOutcomes(s, "tenanted", readstore.UnverifiedMark+"acme", 7, event.Denied, false)

	summary := summarize(t, history, "acme", tenantedType, sharedType)

	want := []readstore.Totals{exactTotals("tenanted", 2, 4, 3, 3), exactTotals("shared", 1, 2, 1, 0)}
	assert.Equal(t, want, summary.Totals)
	assert.Equal(t, []string{
		"tenanted/s-1/2", "tenanted/s-1/1", "tenanted/s-0/2", "shared/s-0/2", "tenanted/s-0/1", "shared/s-0/1",
	}, latestOf(summary))

	empty := summarize(t, history, "initech", tenantedType)
	assert.Equal(t, []readstore.Totals{exactTotals("tenanted", 0, 0, 0, 0)}, empty.Totals)
	assert.Empty(t, empty.Latest)

	_, err := history.Summary(inTenant(t, ""), []*aggregates.Type{tenantedType})
	assert.ErrorIs(t, err, event.ErrNoTenant)
}

func TestTheTotalsCountCommandsWithAMalformedKey(t *testing.T) {
	s, pool := side(t)
	history := readstore.NewHistory(pool, nil)
	addOutcomes(s, "shared", "", 257, event.Rejected, false)
	addOutcomes(s, "shared", readstore.UnverifiedMark+"order", 40, event.Invalid, false)
	addOutcomes(s, "shared", "acme", 1, event.Invalid, false)
	addOutcomes(s, "secret", "acme", 5, event.Invalid, false)
	assert.Equal(t, exactTotals("shared", 0, 0, 0, 298), summarize(t, history, "", sharedType).Totals[0])

	addOutcomes(s, "shared", readstore.UnverifiedMark+"order", 3000, event.Invalid, false)
	assert.Equal(t, exactTotals("shared", 0, 0, 0, 3298), summarize(t, history, "", sharedType).Totals[0],
		"the sample has them, too")
}

func TestASenderCanBeGivenWithoutItsKind(t *testing.T) {
	s, pool := side(t)
	addOutcomes(s, "shared", "", 4, event.Rejected, false)
	s.Exec(`UPDATE cqrsflow_history_v1.eventless
		SET principal = (ARRAY['user:ada', 'service:ada', 'user:bob', NULL])[command_offset]`)

	for sender, want := range map[string]int{"ada": 2, "user:ada": 1, "bob": 1, "anonymous": 1, "eve": 0} {
		filter := readstore.RefusalFilter{Aggregates: []string{"shared"}, Sender: sender, Limit: 10}
		found, err := readstore.NewHistory(pool, nil).Refusals(t.Context(), filter)
		require.NoError(t, err)
		assert.Len(t, found.Items, want, sender)
	}
}

func TestTheLatestEventsLeaveOutDeletedStreams(t *testing.T) {
	s, pool := side(t)
	addStreams(s, "shared", "", 3, 12)
	s.Exec(`UPDATE cqrsflow_history_v1.events SET type = $1 WHERE stream = 's-2' AND version = 12`,
		aggregates.DeletedType)

	latest := latestOf(summarize(t, readstore.NewHistory(pool, nil), "", sharedType))

	require.Len(t, latest, 10)
	assert.Equal(t, "shared/s-1/12", latest[0])
	assert.Equal(t, "shared/s-1/3", latest[9])
}

func TestASummarySaysWhichNumbersAreEstimates(t *testing.T) {
	s, pool := side(t)
	history := readstore.NewHistory(pool, nil)
	addOutcomes(s, "tenanted", "acme", 6000, event.Rejected, false)
	addOutcomes(s, "tenanted", "initech", 2, event.Rejected, false)
	assert.Equal(t, exactTotals("tenanted", 0, 0, 0, 6000), summarize(t, history, "acme", tenantedType).Totals[0],
		"a small table is counted completely")

	addStreams(s, "tenanted", "globex", 3, 2000)
	addOutcomes(s, "tenanted", "globex", 80_000, event.Rejected, false)
	totals := summarize(t, history, "globex", tenantedType).Totals[0]

	assert.Equal(t, operator.Count{Value: 6000, Precision: operator.Exact}, totals.Events)
	assert.Equal(t, operator.Estimated, totals.Refused.Precision)
	assert.InEpsilon(t, 80_000, totals.Refused.Value, 0.1)
	assert.Equal(t, exactTotals("tenanted", 0, 0, 0, 2), summarize(t, history, "initech", tenantedType).Totals[0])
}
