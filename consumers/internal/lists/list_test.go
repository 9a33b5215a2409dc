//go:build integration || full

package lists_test

import (
	"encoding/hex"
	"errors"
	"testing"
	"time"
	"unicode"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

// A stream has a row only while its View is not nil.
func TestStreamWithoutViewHasNoRow(t *testing.T) {
	t.Parallel()
	b := searchtest.New(t, pgtest.URL(t), searchtest.Sales(t), listing.Options{
		List:   []string{"total"},
		Search: []string{},
	})
	hidden := &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_CANCELLED}
	b.Put("a", hidden)
	if page, err := b.States.List(t.Context(), readstore.StateFilter{Limit: 1}); err != nil || len(page.Items) > 0 {
		t.Errorf("got %+v, %v, want no rows", page.Items, err)
	}

	b.Apply(b.Event("a", 2, searchtest.Sale("ada", "1.00", "USD", "", "")))
	got, err := b.States.Get(t.Context(), "a", policy.All())
	require.NoError(t, err)
	assert.EqualValues(t, 2, got.Version)
	assert.NotContains(t, string(got.JSON), "secret")

	b.Apply(b.Event("a", 3, hidden))
	if _, err := b.States.Get(t.Context(), "a", policy.All()); !errors.Is(err, event.ErrNotFound) {
		t.Errorf("Get of a hidden stream returned %v, want ErrNotFound", err)
	}
}

// The SQL view has a typed column for each field. A field that is added later appears without a new version.
func TestTypedColumns(t *testing.T) {
	t.Parallel()
	typ := searchtest.Sales(t)
	url := pgtest.URL(t)
	b := searchtest.New(t, url, typ, listing.Options{List: []string{"total"}})
	b.Put("a", searchtest.Sale("ada", "9.50", "USD", "", ""))
	l, err := listing.New(typ, listing.Options{List: []string{"total", "paid_at", "status"}})
	must(t, err)
	must(t, postgres.Migrate(t.Context(), postgres.Config{URL: url}, lists.Model{List: l}))
	var amount float64
	var currency, status string
	var paid time.Time
	must(t, b.Store.Pool().QueryRow(t.Context(),
		`SELECT total, total_currency, status, paid_at FROM cqrsflow_views.lab_tests WHERE paid_at >= '2026-01-01' AND total > 9`).Scan(&amount, &currency, &status, &paid))
	assert.Equal(t, 9.5, amount)
	assert.Equal(t, "USD", currency)
	assert.Equal(t, "paid", status)
	assert.False(t, paid.IsZero(), "paid_at is zero")
}

func TestFiltersIgnoreCaseLikeUniqueValues(t *testing.T) {
	t.Parallel()
	typ := new(*searchtest.Sales(t))
	typ.Unique = []aggregates.Unique{{Field: "customer", IgnoreCase: true}, {Field: "lines.name", IgnoreCase: true}}
	b := searchtest.New(t, pgtest.URL(t), typ, listing.Options{List: []string{"customer", "lines.name"}})
	wanted := map[string]string{
		"Bea": "bEA", "A\u200bda": "\uff21DA", "Straße": "STRASSE", "MASSE": "maße", "ÉMILE": "e\u0301mile",
		"Emile": "emile", "ΟΔΟΣ": "οδος", "İz": "i\u0307Z", "Иван": "иВАН",
		"Ri\u2800gel": "rigel", "De\x01neb": "deneb", "Vega": "ve\x7fga",
	}
	for stored := range wanted {
		b.Put(hex.EncodeToString([]byte(stored)), searchtest.Sale(stored, "1.00", "USD", stored, ""))
	}

	for _, field := range b.List.Fields {
		for stored, value := range wanted {
			where := []readstore.Condition{{Field: field, Compare: "=", Values: []any{value}}}
			page, err := b.States.List(t.Context(), readstore.StateFilter{Where: where, Limit: 9})
			if err != nil || len(page.Items) != 1 {
				t.Errorf("%s=%s finds %d rows (%v), want only %s", field.Name, value, len(page.Items), err, stored)
			}
		}
	}

	t.Run("an invisible value does not find empty texts", func(t *testing.T) {
		b.Put("empty", searchtest.Sale("", "1.00", "USD", "", ""))
		for _, field := range b.List.Fields {
			where := []readstore.Condition{{Field: field, Compare: "=", Values: []any{"\u200b"}}}
			page, err := b.States.List(t.Context(), readstore.StateFilter{Where: where, Limit: 9})
			if err != nil || len(page.Items) != 0 {
				t.Errorf("%s finds %d rows (%v), want none", field.Name, len(page.Items), err)
			}
		}
	})

	for _, method := range []string{"pglz", "lz4"} {
		t.Run("the index fits into the catalog with "+method, func(t *testing.T) {
			var isSupported bool
			require.NoError(t, b.Store.Pool().QueryRow(t.Context(), `SELECT $1 = ANY (enumvals) FROM pg_settings
				WHERE name = 'default_toast_compression'`, method).Scan(&isSupported))
			if !isSupported {
				t.Skipf("this PostgreSQL was built without %s, like the one that is downloaded", method)
			}

			expression := listing.Caseless("coalesce(state->'a'->'b'->'c'->>'d', '')")
			_, err := b.Store.Pool().Exec(t.Context(), `BEGIN; SET LOCAL default_toast_compression = `+method+`;
				CREATE TEMPORARY TABLE sample (state jsonb); CREATE INDEX ON sample USING hash ((`+expression+
				`)); ROLLBACK`)
			require.NoError(t, err)
		})
	}

	t.Run("every letter", func(t *testing.T) {
		var letters, folded []string
		for r := range rune(unicode.MaxRune) {
			cased := listing.Folds(r) && unicode.SimpleFold(r) != r
			control := r != 0 && unicode.IsControl(r) // PostgreSQL cannot store NUL
			if cased || control || r == 'İ' || unicode.In(r, aggregates.Invisible...) {
				letters = append(letters, string(r))
				folded = append(folded, listing.CaselessValue(string(r)))
			}
		}

		var different []string
		err := b.Store.Pool().QueryRow(t.Context(), `SELECT array_agg(letter)
			FROM unnest($1::text[], $2::text[]) AS u (letter, folded)
			WHERE `+listing.Caseless("letter")+` <> folded`, letters, folded).Scan(&different)
		if err != nil || len(different) > 0 {
			t.Errorf("PostgreSQL folds %+q differently (%v)", different, err)
		}
	})
}

func TestUnchangedFieldsCanBeUsedDuringARebuild(t *testing.T) {
	t.Parallel()
	old := searchtest.New(t, pgtest.URL(t), searchtest.Sales(t), listing.Options{List: []string{"customer"}})
	old.Put("a", searchtest.Sale("ada", "1.00", "USD", "x", ""))
	typ := new(*searchtest.Sales(t))
	typ.Version++
	next, err := listing.New(typ, listing.Options{List: []string{"customer", "total"}})
	if err != nil {
		t.Fatal(err)
	}

	list := readstore.NewStates(old.Store.Pool(), next)

	page, err := list.List(t.Context(), readstore.StateFilter{Sort: "customer", Limit: 9})
	if err != nil || len(page.Items) != 1 {
		t.Errorf("sorting by the old field finds %d rows (%v), want 1", len(page.Items), err)
	}

	_, err = list.List(t.Context(), readstore.StateFilter{Sort: "total", Limit: 9})
	if !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("sorting by the new field returns %v, want ErrUnavailable", err)
	}
}
