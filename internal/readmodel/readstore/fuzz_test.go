package readstore_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// sampleSorts has an order for each type of key. The empty one is by relevance.
var sampleSorts = []string{"id", "-createdAt", "note", "-number", "value", "flag", "status", "-measuredAt", ""}

func newSamples(f *testing.F) *searchtest.Side {
	f.Helper()
	return searchtest.New(f, pgtest.URL(f), searchtest.Trials(f), listing.Options{
		List:   []string{"note", "number", "value", "flag", "status", "measuredAt"},
		Search: []string{"owner"},
	})
}

// oneSample selects pages of one row, among the samples of the owner "ada".
func oneSample(sort, cursor string) readstore.StateFilter {
	filter := readstore.StateFilter{Sort: sort, Limit: 1, Cursor: cursor}
	if sort == "" {
		filter.Words = []fulltext.Word{{Terms: []string{"ada"}}}
	}

	return filter
}

// pager reads the page after a cursor, and returns the next cursor.
type pager func(ctx context.Context, cursor string) (string, error)

// everyPager returns a pager for each kind of cursor. Each has at least two pages.
func everyPager(f *testing.F) (pagers []pager) {
	f.Helper()
	samples, shop := newSamples(f), enginetest.New(f)
	for _, id := range []string{"a", "b"} {
		samples.Put(id, &samplev1.Sample{Owner: "ada", Note: "note", Value: 1.5e20, MeasuredAt: timestamppb.New(start)})
		events, _ := shop.Decide("order", id, place("c1", "1.00"), start, start)
		events[0].CorrelationID = "both"
		shop.Apply("history", events...)
		shop.Command("order", id, place("c1", "1.00"), start) // refused, because the order exists
	}

	for _, sort := range sampleSorts {
		pagers = append(pagers, func(ctx context.Context, cursor string) (string, error) {
			page, err := samples.States.List(ctx, oneSample(sort, cursor))
			return page.Cursor, err
		})
	}

	history, orders := readstore.NewHistory(shop.Pool(), nil, shoptest.Types()...), []string{"order"}
	return append(pagers,
		func(ctx context.Context, cursor string) (string, error) {
			page, err := history.Related(ctx, "both", orders, cursor, 1)
			return page.Cursor, err
		},
		func(ctx context.Context, cursor string) (string, error) {
			page, err := history.NewestRelated(ctx, "both", orders, cursor, 1)
			return page.Cursor, err
		},
		func(ctx context.Context, cursor string) (string, error) {
			page, err := history.Refusals(ctx, readstore.RefusalFilter{Aggregates: orders, Limit: 1, Cursor: cursor})
			return page.Cursor, err
		})
}

// A forged cursor is refused as such, or PostgreSQL accepts it. The fuzzer changes the content of real cursors.
func FuzzForgedCursor(f *testing.F) {
	pagers := everyPager(f)
	for i, next := range pagers {
		cursor, err := next(f.Context(), "")
		require.NoError(f, err)
		content, err := base64.RawURLEncoding.DecodeString(cursor)
		require.NoError(f, err)
		require.NotEmpty(f, content, "pager %d", i)
		f.Add(uint8(i), content)
	}

	f.Fuzz(func(t *testing.T, index uint8, content []byte) {
		for _, cursor := range []string{base64.RawURLEncoding.EncodeToString(content), string(content)} {
			if _, err := pagers[int(index)%len(pagers)](t.Context(), cursor); err != nil {
				require.ErrorIs(t, err, readstore.ErrBadCursor)
			}
		}
	})
}

// Whatever a row contains, the cursor of its page leads to the next row, in PostgreSQL and in a search index.
func FuzzCursorOfARow(f *testing.F) {
	for i := range uint8(len(sampleSorts)) {
		f.Add(i, "a", "note", 0.1, int64(0))
		f.Add(i, strings.Repeat("z", 128), strings.Repeat("<", 101), math.SmallestNonzeroFloat64, int64(math.MinInt64))
	}

	samples := newSamples(f)
	states := readstore.NewStates(samples.Store.Pool(), samples.List)
	f.Fuzz(func(t *testing.T, index uint8, id, text string, value float64, number int64) {
		if event.CheckStreamID(id) != nil || id == "other" || !utf8.ValidString(text) {
			return
		}

		state := &samplev1.Sample{
			Owner: "ada " + text, Note: text, Value: value, Number: int32(number), Flag: number%2 == 0,
			Status:     samplev1.SampleStatus(number & 1),
			MeasuredAt: timestamppb.New(time.Unix(number/(1<<28), number%1e9)),
		}
		pgtest.Exec(t, samples.Store.Pool(), "DELETE FROM "+samples.Store.Pool().Version("lab_tests", 1)+".states")
		batch := searchtest.Batch(samples.Rows, samples.Event(id, 1, state), samples.Event("other", 1, state))
		require.NoError(t, samples.Rows.Apply(t.Context(), batch))

		sort := sampleSorts[int(index)%len(sampleSorts)]
		require.ElementsMatch(t, []string{id, "other"}, pages(t, func(cursor string) (ids []string, _ string, _ error) {
			page, err := states.List(t.Context(), oneSample(sort, cursor))
			for _, row := range page.Items {
				ids = append(ids, row.ID)
			}

			return ids, page.Cursor, err
		}))

		key, err := json.Marshal([]string{fmt.Sprintf("%.*s", listing.PrefixLength, text), id})
		require.NoError(t, err)
		page, _, err := states.Rows(t.Context(), "", oneSample("", ""), []readstore.Hit{{ID: id, Key: string(key)}, {}})
		require.NoError(t, err)
		parsed, _, err := states.ParseIndexCursor("", oneSample("", page.Cursor))
		require.NoError(t, err)
		require.Equal(t, string(key), parsed)
	})
}
