//go:build integration || full

package lists_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

func TestAnEnumHasOneIndex(t *testing.T) {
	t.Parallel()
	side := searchtest.New(t, pgtest.URL(t), sampleType(t), listing.Options{List: []string{"status"}})
	const indexes = `SELECT indexdef FROM pg_indexes WHERE tablename = 'states' AND indexdef LIKE '%status%'`
	want := column[string](t, side, indexes)
	require.Len(t, want, 1)

	// These are the indexes of release 0.1, with their names.
	for _, definition := range []string{
		`states ((CASE state->>'status' WHEN 'unspecified' THEN 0 WHEN 'running' THEN 1 ` +
			`ELSE coalesce(substring(state->>'status' FROM '^-{0,1}[0-9]{1,10}$')::bigint, 0) END), id)`,
		`states ((coalesce(state->>'status', '')))`,
	} {
		_, err := side.Store.Pool().Pool.Exec(t.Context(),
			"CREATE INDEX "+listing.IndexName(definition)+" ON cqrsflow_lab_tests_v1."+definition)
		require.NoError(t, err)
	}

	versions, err := side.Store.Versions(lists.Model{List: side.List})
	require.NoError(t, err)
	require.NoError(t, versions.Index(t.Context(), 1))
	assert.Equal(t, want, column[string](t, side, indexes))
}

// The values follow the IDs, as with orders of which only the newest are open. The primary key is then the worst index
// for finding the rows of a value.
func TestPagesThatAreSortedByAnEnumReadFewRows(t *testing.T) {
	t.Parallel()
	const total, limit = 6000, 150
	statuses := []orderv1.OrderStatus{
		99, orderv1.OrderStatus_ORDER_STATUS_SHIPPED, orderv1.OrderStatus_ORDER_STATUS_PAID, 0,
		orderv1.OrderStatus_ORDER_STATUS_PLACED, -5,
	}
	for _, tenant := range []string{"", "acme"} {
		t.Run("tenant "+tenant, func(t *testing.T) {
			// A state cannot have an undefined value, but its view can.
			typ := enginetest.Latest(t, "lab-test", &orderv1.OrderState{}, (*orderv1.OrderState).GetCustomer,
				decider.View(func(s *orderv1.OrderState) *orderv1.OrderState {
					return &orderv1.OrderState{Status: orderv1.OrderStatus(s.GetPlacedAt().GetSeconds())}
				}))
			typ.Tenanted = tenant != ""
			url := pgtest.URL(t)
			side := searchtest.New(t, url, typ, listing.Options{List: []string{"status"}})
			var events []event.Recorded
			statusOf := map[string]orderv1.OrderStatus{}
			var want []string
			for i := range total {
				id := fmt.Sprintf("s-%04d", i)
				statusOf[id] = statuses[i*len(statuses)/total]
				want = append(want, id)
				state := &orderv1.OrderState{PlacedAt: &timestamppb.Timestamp{Seconds: int64(statusOf[id])}}
				events = append(events, side.Event(id, 1, state))
				events[i].Tenant = tenant
			}

			side.Apply(events...)
			pgtest.Exec(t, side.Store.Pool(), "ANALYZE cqrsflow_lab_tests_v1.states")
			slices.SortFunc(want, func(a, b string) int {
				return cmp.Or(cmp.Compare(statusOf[a], statusOf[b]), strings.Compare(a, b))
			})

			config, err := pgxpool.ParseConfig(url)
			require.NoError(t, err)
			traced := &statements{}
			config.ConnConfig.Tracer = traced
			db := side.Store.Pool()
			db.Pool, err = pgxpool.NewWithConfig(t.Context(), config)
			require.NoError(t, err)
			defer db.Close()

			ctx := principal.WithTenant(t.Context(), tenant)
			rows := readstore.NewStates(db, side.List)
			for _, sort := range []string{"status", "-status"} {
				var got []string
				filter := readstore.StateFilter{Sort: sort, Limit: limit}
				for isFirst := true; isFirst || filter.Cursor != ""; isFirst = false {
					page, err := rows.List(ctx, filter)
					require.NoError(t, err)
					for _, row := range page.Items {
						got = append(got, row.ID)
					}

					filter.Cursor = page.Cursor
				}

				assert.Equal(t, want, got, sort)
				slices.Reverse(want)
			}

			require.NotEmpty(t, traced.all)
			for _, statement := range traced.all {
				var plans []struct{ Plan planNode }
				explain := "EXPLAIN (ANALYZE, FORMAT JSON) " + statement.SQL
				require.NoError(t, side.Store.Pool().QueryRow(ctx, explain, statement.Args...).Scan(&plans))
				require.LessOrEqual(t, plans[0].Plan.rowsRead(), len(statuses)*(limit+2), statement.SQL)
			}
		})
	}
}
