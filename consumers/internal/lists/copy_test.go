//go:build integration || full

package lists_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

// plainStreams returns the first events of so many streams that their rows are written with COPY.
func plainStreams(side *searchtest.Side) (events []event.Recorded) {
	for i := range 150 {
		events = append(events, side.Event(fmt.Sprint("plain-", i), 1, searchtest.Trial(1, "ada", "bea")))
	}

	return events
}

func TestCopiedRowsEqualUpsertedRows(t *testing.T) {
	t.Parallel()
	typ := searchtest.Trials(t, decider.View(func(s sample) sample {
		if s.Flag {
			return nil
		}

		return s
	}))
	options := listing.Options{Search: []string{"tags", "note", "owner"}}
	copied := searchtest.New(t, pgtest.URL(t), typ, options)
	upserted := searchtest.New(t, pgtest.URL(t), typ, options)

	events := plainStreams(copied)
	for id, state := range map[string]sample{
		"empty":          {},
		"hidden":         {Flag: true, Note: "secret", MeasuredAt: timestamppb.New(began)},
		"odd-text":       {Note: "a\x00b \\ \t O'Brien 東京 ab abc a", Owner: "a", Tags: []string{"b", "", "a", "b"}},
		"frequent-word":  {Note: strings.Repeat("again ", 300)},
		"many-positions": {Tags: append(slices.Repeat([]string{"x"}, 9000), "late"), Note: "late late x"},
	} {
		events = append(events, copied.Event(id, 1, searchtest.Trial(1, "cleo")), copied.Event(id, 2, state))
	}

	var changes []event.Recorded
	for i, first := range plainStreams(upserted) {
		changes = append(changes, copied.Event(string(first.Stream), 2, &samplev1.Sample{Flag: i%2 == 0, Note: "new"}))
	}

	copied.Apply(events...)
	copied.Apply(changes...)
	events = append(events, changes...)
	for few := range slices.Chunk(events, 50) {
		upserted.Apply(few...)
	}

	require.Len(t, tableOf(t, copied), 155)
	assert.Equal(t, tableOf(t, upserted), tableOf(t, copied))
}

// tableOf returns the rows of a list's table as texts.
func tableOf(t *testing.T, side *searchtest.Side) []string {
	t.Helper()
	return column[string](t, side, `SELECT s::text FROM cqrsflow_lab_tests_v1.states s ORDER BY id`)
}

func column[T any](t *testing.T, side *searchtest.Side, query string) []T {
	t.Helper()
	rows, _ := side.Store.Pool().Query(t.Context(), query)
	values, err := pgx.CollectRows(rows, pgx.RowTo[T])
	require.NoError(t, err)
	return values
}

func TestARepeatedLargeBatchChangesNothing(t *testing.T) {
	t.Parallel()
	side := open(t)
	first := plainStreams(side)
	var second []event.Recorded
	for _, e := range first {
		second = append(second, side.Event(string(e.Stream), 2, searchtest.Trial(2, "cleo")))
	}

	side.Apply(first...)
	side.Apply(second...)
	want := tableOf(t, side)
	for _, repeated := range [][]event.Recorded{second, first} {
		side.Apply(repeated...)
		assert.Equal(t, want, tableOf(t, side))
	}
}

func TestALargeBatchLoadsItsRowsInGroupsOfLimitedSize(t *testing.T) {
	t.Parallel()
	for name, tenants := range map[string][]string{"without tenants": {""}, "with tenants": {"b", "a", "c"}} {
		t.Run(name, func(t *testing.T) {
			typ := sampleType(t)
			typ.Tenanted = len(tenants) > 1
			side := searchtest.New(t, pgtest.URL(t), typ, listing.Options{})
			applyToAll := func(version event.Version, state sample) {
				var events []event.Recorded
				for i := range 120 {
					events = append(events, side.Event(fmt.Sprint("s-", i/len(tenants)), version, state))
					events[i].Tenant = tenants[i%len(tenants)]
				}

				side.Apply(events...)
			}
			applyToAll(1, &samplev1.Sample{Note: strings.Repeat("x", 160<<10)})
			pgtest.Exec(t, side.Store.Pool(), `CREATE TABLE public.updates (number serial, count bigint);
				CREATE FUNCTION public.record() RETURNS trigger LANGUAGE plpgsql AS
					'BEGIN INSERT INTO public.updates (count) SELECT count(*) FROM updated; RETURN NULL; END';
				CREATE TRIGGER record AFTER UPDATE ON cqrsflow_lab_tests_v1.states REFERENCING OLD TABLE AS updated
					EXECUTE FUNCTION public.record()`)

			applyToAll(2, &samplev1.Sample{})

			assert.Equal(t, []int{52, 52, 16}, column[int](t, side, `SELECT count FROM updates ORDER BY number`),
				"52 snapshots reach 8 MiB")
			assert.Equal(t, slices.Repeat([]int{2}, 120),
				column[int](t, side, `SELECT version FROM cqrsflow_lab_tests_v1.states`))
		})
	}
}

func TestALargeBatchMayRepeatFirstEvents(t *testing.T) {
	t.Parallel()
	side := open(t)
	events := plainStreams(side)
	side.Apply(events[:2]...)
	side.Apply(append(events, side.Event("plain-0", 2, searchtest.Trial(2, "cleo")))...)

	for id, want := range map[event.StreamID]event.Version{"plain-0": 2, "plain-1": 1, "plain-2": 1} {
		got, err := side.States.Get(t.Context(), id, policy.All())
		require.NoError(t, err)
		assert.Equal(t, want, got.Version, id)
	}
}

func TestAFailureDuringCopyRejectsOnlyItsEvent(t *testing.T) {
	t.Parallel()
	typ := searchtest.Trials(t, decider.View(func(s sample) sample {
		if s.Flag {
			panic("no view")
		}

		return s
	}))
	side := searchtest.New(t, pgtest.URL(t), typ, listing.Options{})
	_, err := side.Store.Pool().Exec(t.Context(), `ALTER TABLE cqrsflow_lab_tests_v1.states ADD CHECK (owner <> 'eve')`)
	require.NoError(t, err)

	for id, state := range map[string]sample{
		"view-panics":    {Flag: true},
		"time-invalid":   {MeasuredAt: &timestamppb.Timestamp{Seconds: math.MaxInt64}},
		"check-violated": {Owner: "eve", Note: strings.Repeat("x", 1<<20)},
	} {
		err := apply(side, append(plainStreams(side), side.Event(id, 1, state))...)
		rejections := runner.Rejections(err)
		require.Len(t, rejections, 1, "%s: %v", id, err)
		assert.EqualValues(t, id, rejections[0].Stream)
	}

	_, err = side.States.Get(t.Context(), "plain-0", policy.All())
	require.ErrorIs(t, err, event.ErrNotFound)
}

func TestTimesAndAmountsHaveColumns(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("9", 60) + "." + strings.Repeat("1", 20)
	amounts := map[string]string{
		"0": "0", "0.00": "0.00", "-0": "0", "7": "7", "9.50": "9.50", "-11.77": "-11.77", "10000": "10000",
		"0.00001": "0.00001", "0012345.67890": "12345.67890", long: long,
		"": "0", "-": "0", "1.": "0", ".5": "0", "1e3": "0", "NaN": "0", "1.2.3": "0", "1 2": "0", "9" + long: "0",
	}
	paid := time.Date(1999, 12, 31, 23, 59, 59, 999_999_999, time.UTC)

	for name, copies := range map[string]int{"upsert": 1, "COPY": 10} {
		side := searchtest.New(t, pgtest.URL(t), searchtest.Sales(t), listing.Options{})
		var events []event.Recorded
		for amount := range amounts {
			sale := searchtest.Sale("ada", amount, "USD", "", "")
			sale.PaidAt = timestamppb.New(paid)
			for range copies {
				events = append(events, side.Event(fmt.Sprint("s", len(events)), 1, sale))
			}
		}

		side.Apply(events...)
		rows, _ := side.Store.Pool().Query(t.Context(), `SELECT coalesce(state->'total'->>'amount', ''), total::text,
			paid_at, shipped_at FROM cqrsflow_views.lab_tests`)
		var amount, total string
		var paidAt time.Time
		var shippedAt *time.Time
		read, err := pgx.ForEachRow(rows, []any{&amount, &total, &paidAt, &shippedAt}, func() error {
			assert.Equal(t, amounts[amount], total, "%s of %q", name, amount)
			assert.Equal(t, paid.Truncate(time.Microsecond), paidAt.UTC(), name)
			assert.Nil(t, shippedAt, name)
			return nil
		})
		require.NoError(t, err, name)
		assert.EqualValues(t, len(events), read.RowsAffected(), name)
	}
}

func TestALockingReadFindsTheRowsOfALargeBatch(t *testing.T) {
	t.Parallel()
	side := open(t)
	first := plainStreams(side)
	side.Apply(first...)

	// The reader's snapshot is older than the batch, and it stops before its first row until the batch has committed.
	pool := side.Store.Pool()
	gate, err := pool.Begin(t.Context())
	require.NoError(t, err)
	pgtest.Exec(t, gate, `SELECT pg_advisory_xact_lock(1)`)
	var found int
	var reader errgroup.Group
	reader.Go(func() error {
		return pool.QueryRow(t.Context(), `SELECT count(*) FROM (SELECT FROM cqrsflow_views.lab_tests
			WHERE (SELECT pg_advisory_xact_lock(1)::text) = '' FOR SHARE) AS locked`).Scan(&found)
	})
	poll.Within(t, time.Minute, "the reader waits", func() bool {
		return column[bool](t, side, `SELECT EXISTS (SELECT FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event = 'advisory')`)[0]
	})

	var second []event.Recorded
	for _, e := range first {
		second = append(second, side.Event(string(e.Stream), 2, searchtest.Trial(2, "cleo")))
	}

	side.Apply(second...)
	require.NoError(t, errors.Join(gate.Rollback(t.Context()), reader.Wait()))
	assert.Equal(t, len(first), found)
}

func TestHeldRowsEqualStoredRows(t *testing.T) {
	t.Parallel()
	held, stored := open(t), open(t)
	var events []event.Recorded
	for n := range 600 {
		state := searchtest.Trial(int32(n), fmt.Sprint("owner-", n%7))
		events = append(events, held.Event(fmt.Sprint("s-", n%200), event.Version(1+n/200), state))
	}

	stored.Apply(events...)
	held.Apply(events[:150]...)
	before := tableOf(t, held)
	for part := range slices.Chunk(events[150:590], 110) {
		batch := searchtest.Batch(held.Rows, part...)
		batch.HasBacklog = true
		require.NoError(t, held.Rows.Apply(t.Context(), batch))
	}

	assert.Equal(t, before, tableOf(t, held), "nothing is written while more batches follow")
	held.Apply(events[590:]...)
	assert.Equal(t, tableOf(t, stored), tableOf(t, held))
}
