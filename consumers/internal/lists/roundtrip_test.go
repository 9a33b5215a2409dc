//go:build integration || full

package lists_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

// countRequests returns a copy of db that counts its queries and batches, each of which acquires a connection.
func countRequests(t *testing.T, db pg.DB) (pg.DB, *atomic.Int64) {
	t.Helper()
	var requests atomic.Int64
	cfg := db.Config()
	cfg.PrepareConn = func(context.Context, *pgx.Conn) (bool, error) {
		requests.Add(1)
		return true, nil
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	db.Pool = pool
	return db, &requests
}

func TestFilteredListTakesOneRoundTrip(t *testing.T) {
	t.Parallel()
	b := searchtest.New(t, pgtest.URL(t), searchtest.Sales(t), listing.Options{List: []string{"customer"}})
	b.Put("a", searchtest.Sale("ada", "1.00", "USD", "x", ""))
	db, requests := countRequests(t, b.Store.Pool())
	list := readstore.NewStates(db, b.List)

	for _, step := range []struct {
		customer       string
		rows, requests int
	}{
		{"ada", 1, 1},
		{"nobody", 0, 2}, // The shorter statement cannot show whether an empty page comes from a current version.
		{"nobody", 0, 1},
		{"ada", 1, 1},
		{"ada", 1, 1},
	} {
		where := []readstore.Condition{{Field: b.List.Fields[0], Compare: "=", Values: []any{step.customer}}}
		page, err := list.List(t.Context(), readstore.StateFilter{Where: where, Limit: 9})
		require.NoError(t, err)
		assert.Len(t, page.Items, step.rows)
		assert.EqualValues(t, step.requests, requests.Swap(0), "the requests for the list of %s", step.customer)
	}
}

func TestFirstListOfARebuildDetectsAChangedField(t *testing.T) {
	t.Parallel()
	old := searchtest.New(t, pgtest.URL(t), searchtest.Sales(t), listing.Options{List: []string{"customer"}})
	old.Put("a", searchtest.Sale("ada", "1.00", "USD", "x", ""))
	typ := new(*searchtest.Sales(t))
	typ.Version++
	next, err := listing.New(typ, listing.Options{List: []string{"customer", "total"}})
	if err != nil {
		t.Fatal(err)
	}

	retyped := next.Fields[0]
	retyped.Kind = listing.Integer

	for name, field := range map[string]listing.Field{"no row matches": next.Fields[1], "a cast fails": retyped} {
		t.Run(name, func(t *testing.T) {
			where := []readstore.Condition{{Field: field, Compare: "=", Values: []any{"7"}}}
			filter := readstore.StateFilter{Where: where, Count: true, Limit: 9}
			_, err := readstore.NewStates(old.Store.Pool(), next).List(t.Context(), filter)
			if !errors.As(err, new(*readstore.RebuildingError)) {
				t.Errorf("got %v, want a RebuildingError", err)
			}
		})
	}
}
