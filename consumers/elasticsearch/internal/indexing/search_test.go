//go:build integration || full

package indexing_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/elastictest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

const twoHits = `{"_shards":{"failed":0},"hits":{"total":{"value":2},"hits":[{"_id":"b","sort":[1.25,"b"]},{"_id":"a","sort":[0.5,"a"]}]},
	"aggregations":{"customer":{"buckets":[{"key":"bea","doc_count":1},{"key":"ada","doc_count":1}]}}}`

// indexed has two orders, and an index that finds both for every search. It returns the latest search.
func indexed(t *testing.T) (*side, *elastictest.Server, func() string) {
	t.Helper()
	server := elastictest.New(t)
	s := newSide(t, pgtest.URL(t), connect(t, server.URL), searchtest.Sales(t), listing.Options{
		List:   []string{"customer"},
		Search: []string{"lines.name"},
	})
	s.Put("a", searchtest.Sale("ada", "1.00", "USD", "Kind of Blue", ""))
	s.Put("b", searchtest.Sale("bea", "1.00", "USD", "Blue Train", ""))
	s.Refresh()
	lastRequest := ""
	server.Search(func(body string) string { lastRequest = body; return twoHits })
	return s, server, func() string { return lastRequest }
}

func forBlue(t *testing.T, f readstore.StateFilter) readstore.StateFilter {
	t.Helper()
	var err error
	if f.Words, err = fulltext.Parse("blue"); err != nil {
		t.Fatal(err)
	}

	return f
}

func listed(rows []readstore.State) string {
	var ids []string
	for _, r := range rows {
		ids = append(ids, r.ID)
	}

	return strings.Join(ids, " ")
}

// The index finds and counts streams, and their rows come from PostgreSQL.
func TestSearchInAnIndex(t *testing.T) {
	s, _, lastRequest := indexed(t)
	page, err := s.States.List(t.Context(), forBlue(t, readstore.StateFilter{
		Limit:  2,
		Count:  true,
		Facets: s.List.Fields,
	}))
	if err != nil || listed(page.Items) != "b a" || page.Total != 2 || page.Cursor != "" ||
		page.Items[0].Highlights["lines.name"][0] != "<em>Blue</em> Train" {
		t.Errorf("%+v, %v", page, err)
	}

	if diff := cmp.Diff(map[string][]readstore.Facet{
		"customer": {{Value: "bea", Count: 1}, {Value: "ada", Count: 1}},
	}, page.Facets); diff != "" {
		t.Error(diff)
	}

	page, err = s.States.List(t.Context(), forBlue(t, readstore.StateFilter{Limit: 1}))
	if err != nil || listed(page.Items) != "b" || page.Cursor == "" {
		t.Fatalf("a page of one: %+v, %v", page, err)
	}

	if _, err := s.States.List(t.Context(), forBlue(t, readstore.StateFilter{
		Limit:  1,
		Cursor: page.Cursor,
	})); err != nil || !strings.Contains(lastRequest(), `"search_after":[1.25,"b"]`) {
		t.Errorf("the next page is requested as %s, %v", lastRequest(), err)
	}
}

// The index has the same value for all integers from 2^63.
func TestUnsignedFacetsAreCountedInPostgreSQL(t *testing.T) {
	server := elastictest.New(t)
	server.Search(func(string) string { return twoHits })
	typ := enginetest.Latest(t, "serial", &descriptorpb.UninterpretedOption{},
		(*descriptorpb.UninterpretedOption).GetIdentifierValue)
	s := newSide(t, pgtest.URL(t), connect(t, server.URL), typ, listing.Options{
		List:   []string{"positiveIntValue"},
		Search: []string{"identifierValue"},
	})
	for id, number := range map[string]uint64{"a": 1 << 63, "b": 1<<63 + 1} {
		s.Put(id, &descriptorpb.UninterpretedOption{IdentifierValue: new("blue"), PositiveIntValue: &number})
	}

	s.Refresh()
	page, err := s.States.List(t.Context(), forBlue(t, readstore.StateFilter{Limit: 2, Facets: s.List.Fields}))
	require.NoError(t, err)
	want := []readstore.Facet{{Value: "9223372036854775808", Count: 1}, {Value: "9223372036854775809", Count: 1}}
	assert.Equal(t, want, page.Facets["positiveIntValue"])
}

// Without a usable index, PostgreSQL finds the words. Only the following pages of what the index has found need it.
func TestSearchWithoutTheIndex(t *testing.T) {
	s, server, lastRequest := indexed(t)
	first, err := s.States.List(t.Context(), forBlue(t, readstore.StateFilter{Limit: 1}))
	if err != nil || first.Cursor == "" {
		t.Fatalf("%+v, %v", first, err)
	}

	set := func(sql string) func() {
		return func() {
			if _, err := s.Store.Pool().Exec(t.Context(), sql); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, c := range []struct {
		what        string
		break_, fix func()
	}{
		{
			"it is far behind",
			set(`UPDATE cqrsflow_meta.checkpoints SET next_offset = next_offset + 20000,
				command_offset = command_offset + 20000 WHERE consumer = 'lab_tests'`),
			set(`UPDATE cqrsflow_meta.checkpoints SET next_offset = next_offset - 20000,
				command_offset = command_offset - 20000 WHERE consumer = 'lab_tests'`),
		},
		{
			"it has documents of other rows",
			set(`UPDATE cqrsflow_meta.versions SET schema_version = schema_version + 1 WHERE consumer = 'lab_tests'`),
			set(`UPDATE cqrsflow_meta.versions SET schema_version = schema_version - 1 WHERE consumer = 'lab_tests'`),
		},
		{
			"a part of it does not respond",
			func() { server.Search(func(string) string { return `{"_shards":{"failed":1}}` }) },
			func() {},
		},
		{"it was deleted", func() { must(t, s.Index.Client.Delete(t.Context(), server.Names()[0])) }, func() {}},
		{"nothing responds", server.Stop, func() {}},
	} {
		c.break_()
		page, err := s.States.List(t.Context(), forBlue(t, readstore.StateFilter{Limit: 1, Count: true}))
		if err != nil || len(page.Items) != 1 || page.Total != 2 {
			t.Errorf("%s: %+v, %v", c.what, page, err)
		}

		next, err := s.States.List(t.Context(), forBlue(t, readstore.StateFilter{Limit: 1, Cursor: page.Cursor}))
		if err != nil || len(next.Items) != 1 || next.Items[0].ID == page.Items[0].ID || next.Cursor != "" {
			t.Errorf("%s: the next page is %+v, %v", c.what, next, err)
		}

		if _, err := s.States.List(t.Context(), forBlue(t, readstore.StateFilter{
			Limit:  1,
			Cursor: first.Cursor,
		})); !errors.Is(err, event.ErrUnavailable) {
			t.Errorf("%s: the next page of the index: %v", c.what, err)
		}

		c.fix()
	}

	if lastRequest() == "" {
		t.Error("the index was never searched")
	}
}

// A search sees what was waited for, although an index shows documents only after a while.
func TestWaitedForIsFound(t *testing.T) {
	s, server, _ := indexed(t)
	ctx := t.Context()
	w := waiter(t, readstore.WaiterConfig{Pool: s.Store.Pool()})
	before := server.Refreshes()
	// one shows that it responds
	if _, err := s.States.SearchProgress(w).Wait(ctx, []event.Position{
		{Aggregate: "lab-test", Offset: 1},
	}); err != nil || server.Refreshes() != before+2 {
		t.Errorf("%d refreshes, not two: %v", server.Refreshes()-before, err)
	}

	server.Stop()
	if _, err := s.States.SearchProgress(w).Wait(ctx, []event.Position{
		{Aggregate: "lab-test", Offset: 1},
	}); err != nil {
		t.Errorf("without Elasticsearch: %v", err)
	}
}

// While the index cannot be used, callers wait for the rows. It may be back for their search, and still lack what they
// wrote.
func TestIndexComesBackAfterTheWait(t *testing.T) {
	s, server, _ := indexed(t)
	searched := s.States.SearchProgress(waiter(t, readstore.WaiterConfig{
		Pool:    s.Store.Pool(),
		Recheck: time.Millisecond,
	}))
	e := s.Event("c", 1, searchtest.Sale("cleo", "1.00", "USD", "Blue Moon", ""))
	must(t, s.Rows.Apply(t.Context(), searchtest.Batch(s.Rows, e)))
	after := []event.Position{e.Position()}
	wait := func(after ...event.Position) {
		t.Helper()
		_, err := searched.Wait(t.Context(), after)
		must(t, err)
	}
	set := func(column string) {
		t.Helper()
		_, err := s.Store.Pool().Exec(t.Context(), `UPDATE cqrsflow_views.lab_tests_search SET `+column)
		must(t, err)
	}
	const byRows, byIndex = "a b c", "b a" // see twoHits
	finds := func(when, want string) {
		t.Helper()
		page, err := s.States.List(t.Context(), forBlue(t, readstore.StateFilter{After: after, Sort: "id", Limit: 5}))
		if got := listed(page.Items); err != nil || got != want {
			t.Errorf("%s, a search finds %q, not %q: %v", when, got, want, err)
		}
	}
	wait(event.Position{Aggregate: "lab-test", Offset: 1})
	set("filled = false")
	wait(after...)
	set("filled = true")
	finds("while the index is behind", byRows)
	must(t, s.Mirror.Apply(t.Context(), searchtest.Batch(s.Mirror, e)))
	finds("before it is refreshed", byRows)
	server.FailRefresh(1)
	wait(after...)
	finds("after a part of it was refreshed", byRows)
	server.FailRefresh(2) // which does not fail the wait
	wait(after...)
	finds("after it was waited for", byIndex)
	_, err := s.Index.Client.Create(t.Context(), s.Index.Client.Name("lab_tests_search-next"), s.Index.Layout())
	must(t, err)
	set("suffix = 'next'")
	finds("after a switch to another one", byRows)
}

// A search without positions uses any usable index, so the list cannot stand in for the index during this wait.
func TestWaitUntilVisible(t *testing.T) {
	s, server, _ := indexed(t)
	w := waiter(t, readstore.WaiterConfig{Pool: s.Store.Pool(), Recheck: time.Millisecond})
	progress, ok := s.States.SearchProgress(w).(readstore.ProgressWithFallback)
	require.True(t, ok)
	e := s.Event("c", 1, searchtest.Sale("cleo", "1.00", "USD", "Blue Moon", ""))
	after := []event.Position{e.Position()}
	waitBriefly := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		return progress.WaitUntilVisible(ctx, after)
	}
	setFilled := func(isFilled bool) {
		_, err := s.Store.Pool().Exec(t.Context(), `UPDATE cqrsflow_views.lab_tests_search SET filled = $1`, isFilled)
		require.NoError(t, err)
	}

	require.NoError(t, s.Rows.Apply(t.Context(), searchtest.Batch(s.Rows, e)))
	require.Error(t, waitBriefly(), "only the list has the event")

	setFilled(false)
	require.NoError(t, s.Mirror.Apply(t.Context(), searchtest.Batch(s.Mirror, e)))
	require.Error(t, waitBriefly(), "the index has the event, but is being filled")
	otherLog := []event.Position{{Aggregate: "customer", Offset: 100}}
	require.NoError(t, progress.WaitUntilVisible(t.Context(), otherLog), "the index does not read that log")

	setFilled(true)
	before := server.Refreshes()
	server.FailRefresh(1)
	require.NoError(t, progress.WaitUntilVisible(t.Context(), after))
	assert.Equal(t, before+2, server.Refreshes(), "a failed refresh must be repeated")

	// Each line of a batch waits, also after the deadline, and a refresh that hangs would take seconds for each.
	next := s.Event("d", 1, searchtest.Sale("dora", "1.00", "USD", "Blue Train", ""))
	require.NoError(t, s.Rows.Apply(t.Context(), searchtest.Batch(s.Rows, next)))
	require.NoError(t, s.Mirror.Apply(t.Context(), searchtest.Batch(s.Mirror, next)))
	after = []event.Position{next.Position()}
	_, err := w.Of(s.States.SearchModel()).Wait(t.Context(), after)
	require.NoError(t, err)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	before = server.Refreshes()
	require.Error(t, progress.WaitUntilVisible(ended, after))
	assert.Equal(t, before, server.Refreshes(), "no refresh may begin after the context has ended")
}

// A caller has waited for the former index. The new index has the same documents, but may not show them yet.
func TestSearchRefreshesANewIndexOnce(t *testing.T) {
	s, server, _ := indexed(t)
	w := waiter(t, readstore.WaiterConfig{Pool: s.Store.Pool(), Recheck: time.Millisecond})
	_, err := s.States.SearchProgress(w).Wait(t.Context(), []event.Position{{Aggregate: "lab-test", Offset: 1}})
	require.NoError(t, err)

	_, err = s.Index.Client.Create(t.Context(), s.Index.Client.Name("lab_tests_search-next"), s.Index.Layout())
	require.NoError(t, err)
	_, err = s.Store.Pool().Exec(t.Context(), `UPDATE cqrsflow_views.lab_tests_search SET suffix = 'next'`)
	require.NoError(t, err)

	before := server.Refreshes()
	for range 2 {
		_, err := s.States.List(t.Context(), forBlue(t, readstore.StateFilter{Limit: 5}))
		require.NoError(t, err)
		assert.Equal(t, before+1, server.Refreshes())
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A word counts the same however many others have it.
func TestScoresTellNothingAboutOthers(t *testing.T) {
	s, _, lastRequest := indexed(t)
	page, err := s.States.List(t.Context(), forBlue(t, readstore.StateFilter{Limit: 2}))
	if err != nil || listed(page.Items) != "b a" {
		t.Errorf("%+v, %v", page, err)
	}

	if body := lastRequest(); strings.Count(body, `"constant_score"`) != strings.Count(body, `"boost"`) {
		t.Errorf("it is requested as %s", body)
	}
}

// waiter returns a Waiter that runs until the test ends.
func waiter(t *testing.T, cfg readstore.WaiterConfig) *readstore.Waiter {
	t.Helper()
	w, err := readstore.NewWaiter(cfg)
	must(t, err)
	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return w
}

// The index finds both orders, as if it lagged behind a change of the customer.
func TestRowThatNoLongerMatchesIsNotReturned(t *testing.T) {
	s, _, _ := indexed(t)
	isAda := readstore.Condition{Field: s.List.Fields[0], Compare: "=", Values: []any{"ada"}}
	filter := readstore.StateFilter{Limit: 5, Count: true, Where: []readstore.Condition{isAda}}

	page, err := s.States.List(t.Context(), forBlue(t, filter))

	require.NoError(t, err)
	assert.Equal(t, "a", listed(page.Items))
	assert.Equal(t, 1, page.Total)
}
