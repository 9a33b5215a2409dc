package searchtest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// NewSide returns a Side in a new database.
type NewSide func(t testing.TB, typ *aggregates.Type, options listing.Options) *Side

// Run runs all search tests.
func Run(t *testing.T, newSide NewSide) {
	t.Run("words", func(t *testing.T) { findWords(t, articles(t, newSide)) })
	t.Run("phrases", func(t *testing.T) { findPhrases(t, articles(t, newSide)) })
	t.Run("missed matches", func(t *testing.T) { reportMissedMatches(t, articles(t, newSide)) })
	t.Run("unset times", func(t *testing.T) { sortUnsetTimes(t, articles(t, newSide)) })
	t.Run("matches", func(t *testing.T) { describeMatches(t, articles(t, newSide)) })
	t.Run("pages", func(t *testing.T) {
		s := articles(t, newSide)
		sortEnums(t, s)
		limitBytes(t, s)
	})
	t.Run("tenants", func(t *testing.T) { separateTenants(t, newSide) })
	t.Run("relations", func(t *testing.T) { restrictToRelations(t, newSide) })
	t.Run("several values", func(t *testing.T) { filterBySeveral(t, newSide) })
	t.Run("fields", func(t *testing.T) {
		typ := enginetest.Latest(t, "lab-test", &samplev1.Sample{}, (*samplev1.Sample).GetOwner)
		compareFields(t, newSide(t, typ, listing.Options{
			List:   []string{"number", "owner", "value", "flag", "measuredAt"},
			Search: []string{"note"},
		}))
	})
}

// Sales returns an aggregate type with texts in repeated fields. Its view hides cancelled orders and the reasons.
func Sales(t testing.TB) *aggregates.Type {
	t.Helper()
	return enginetest.Latest(t, "lab-test", &orderv1.OrderState{}, (*orderv1.OrderState).GetCustomer,
		decider.View(func(s *orderv1.OrderState) *orderv1.OrderState {
			if s.GetStatus() == orderv1.OrderStatus_ORDER_STATUS_CANCELLED {
				return nil
			}

			shown := proto.CloneOf(s)
			shown.CancelReason = ""
			return shown
		}))
}

// Sale returns a state of Sales.
func Sale(customer, amount, currency, article, note string) *orderv1.OrderState {
	return &orderv1.OrderState{
		Status:       orderv1.OrderStatus_ORDER_STATUS_PAID,
		Customer:     customer,
		Total:        &typev1.Money{Amount: amount, Currency: currency},
		CancelReason: "secret",
		Lines:        []*orderv1.LineItem{{Sku: "x", Name: article}},
		Notes:        []*orderv2.Note{{Text: note}},
		PaidAt:       timestamppb.New(began),
	}
}

// articles returns a list with five visible sales, and one that is hidden because it was cancelled.
func articles(t testing.TB, newSide NewSide) *Side {
	t.Helper()
	s := newSide(t, Sales(t), listing.Options{
		List:   []string{"customer", "status", "total", "total.currency", "paid_at"},
		Search: []string{"lines.name", "notes.text"},
	})
	s.Put("a", Sale("ada", "9.50", "USD", "Kind of Blue", "a gift"))
	s.Put("b", Sale("bea", "10.00", "EUR", "Ascension", "blue paper, blue ribbon"))
	s.Put("c", Sale("cleo", "not a number", "USD", "Smørrebrød", "Łódź, Đà Nẵng, straße"))
	s.Put("d", Sale("ada", "11.00", "USD", "Blue Train", ""))
	s.Put("e-12", Sale("eve", "100", "USD", "O’Brien's printer is on fire, again", "東京タワー"))
	cancelled := Sale("ada", "1.00", "USD", "Blue", "")
	s.Put("f", cancelled)
	cancelled.Status = orderv1.OrderStatus_ORDER_STATUS_CANCELLED
	s.Apply(s.Event("f", 2, cancelled))
	return s
}

// find runs a search. It returns the page, and the IDs of its rows, separated by spaces.
func (s *Side) find(filter readstore.StateFilter, searchText string) (readstore.Found, string) {
	s.t.Helper()
	query, err := fulltext.Parse(searchText)
	if err != nil {
		s.t.Fatal(err)
	}

	s.Refresh()
	filter.Words = query
	filter.Limit = cmp.Or(filter.Limit, 10)
	page, err := s.States.List(principal.WithTenant(s.t.Context(), s.tenant), filter)
	if err != nil {
		s.t.Fatalf("%s with %+v: %v", searchText, filter, err)
	}

	var ids []string
	for _, r := range page.Items {
		ids = append(ids, r.ID)
	}

	return page, strings.Join(ids, " ")
}

// findWords verifies which streams match words, prefixes and phrases.
func findWords(t *testing.T, side *Side) {
	for searchText, want := range map[string]string{
		"blue":            "a b d",
		"blu":             "a b d",
		"lue":             "",
		"blu paper":       "",
		"blu* paper":      "b",
		"BLUE train":      "d",
		"blue train gift": "",
		`"of blue"`:       "a",
		`"blue of"`:       "",
		`"kind blue"`:     "",
		`"blue ribbon"`:   "b",
		`"paper blue"`:    "b",
		`"blue a"`:        "",
		`"a kind"`:        "", // phrases end with their text
		"smorrebrod":      "c",
		"Smørre":          "c",
		"lodz":            "c",
		"ŁÓDŹ":            "c",
		`"da nang"`:       "c",
		"strasse":         "c",
		"obrien":          "e-12",
		"on fire":         "e-12",
		`"is on fire"`:    "e-12",
		"東京":              "e-12",
		"京東":              "",
		"東タ":              "",
		"ＢＬＵＥ ｔｒａｉｎ":      "d",
		"ﾀﾜｰ":             "e-12",
		`"タワー"`:           "e-12",
		"e-12":            "e-12",
		"e 1":             "e-12",
		`"e 12"`:          "e-12",
		`"e 1"`:           "",
		"secret":          "",
		"ada":             "",
		"x":               "", // hidden fields and fields that are not searchable never match
		"&":               "",
		"water":           "",
		`the \ ' "`:       "",
	} {
		_, got := side.find(readstore.StateFilter{Sort: "id"}, searchText)
		if got != want {
			t.Errorf("%s finds %q, not %q", searchText, got, want)
		}
	}

	// The first text counts more than the second.
	if _, got := side.find(readstore.StateFilter{}, "blue"); !strings.HasSuffix(got, " b") {
		t.Errorf("the best matches are %s", got)
	}

	for owner, want := range map[string]string{"ada": "a d", "bea": "b", "cleo": ""} {
		scope := policy.Related(owner, "owner")
		page, got := side.find(readstore.StateFilter{Scope: &scope, Sort: "id", Count: true}, "blue")
		if got != want || page.Total != len(strings.Fields(want)) {
			t.Errorf("%s finds %q of %d", owner, got, page.Total)
		}
	}
}

// sortUnsetTimes verifies that pages can end before, among and after the rows without a time.
func sortUnsetTimes(t *testing.T, side *Side) {
	for _, id := range []string{"x", "y", "z"} {
		unpaid := Sale("ada", "1.00", "USD", "Blue", "")
		unpaid.PaidAt = nil
		side.Put(id, unpaid)
	}

	for limit := 1; limit <= 4; limit++ {
		for by, want := range map[string]string{"paidAt": "x y z a b d", "-paidAt": "d b a z y x"} {
			if got := strings.Join(side.pages(readstore.StateFilter{Sort: by, Limit: limit}, "blue"),
				" "); got != want {
				t.Errorf("by %s, in pages of %d: %s, want %s", by, limit, got, want)
			}
		}
	}
}

// findPhrases verifies phrases at the limits of a tsvector, and words with articles.
func findPhrases(t *testing.T, side *Side) {
	side.Put("cats", Sale("ada", "1.00", "USD", strings.Repeat("the cat ", 256)+"the printer", ""))
	side.Put("dogs", Sale("ada", "1.00", "USD", strings.Repeat("a dog ", 4000)+"a a bone", ""))
	side.Put("long", Sale("ada", "1.00", "USD", strings.Repeat("hay ", 20_000)+"needle", ""))
	side.Put("brand", Sale("ada", "1.00", "USD", "L'Oréal Paris", "l’écume de l'eau"))
	side.Put("book", Sale("ada", "1.00", "USD", "The Hitchhiker's Guide", "O'Brien’s big war"))
	side.Put("plain", Sale("ada", "1.00", "USD", "Loreal", ""))
	tags := Sale("ada", "1.00", "USD", "", "last words")
	tags.Lines = slices.Repeat([]*orderv1.LineItem{{Name: "tag"}}, 9000)
	side.Put("tags", tags)

	for searchText, want := range map[string]string{
		`"the printer"`:        "cats",
		`"cat the printer"`:    "cats",
		`"cat printer"`:        "",
		`"th printer"`:         "",
		`"dog a a bone"`:       "dogs",
		`"dog a bone"`:         "",
		`"last words"`:         "tags",
		`"tag tag"`:            "",
		"hay needle":           "long",
		"loreal":               "brand plain",
		"l'oreal":              "brand plain",
		"l oreal":              "brand",
		"hitchhiker guide":     "book",
		"hitchhikers guide":    "book",
		`"hitchhiker's guide"`: "book",
		`"the hitchhiker"`:     "book",
		"o'brien war":          "book",
		`"de d'eau"`:           "",
		"ore":                  "brand",
		`"loreal paris"`:       "brand",
		`"oreal paris"`:        "brand",
		`"ecume de l'eau"`:     "brand",
	} {
		page, got := side.find(readstore.StateFilter{Sort: "id"}, searchText)
		if got != want {
			t.Errorf("%s finds %q, not %q", searchText, got, want)
		} else if got != "" && len(page.Items[0].Highlights) == 0 {
			t.Errorf("%s has no highlights", searchText)
		}
	}
}

// separateTenants verifies that matches, totals, facets and pages belong to one tenant, although both tenants use the
// same IDs.
func separateTenants(t *testing.T, newSide NewSide) {
	typ := new(*Sales(t))
	typ.Tenanted = true
	s := newSide(t, typ, listing.Options{List: []string{"customer"}, Search: []string{"lines.name"}})
	for _, row := range [][3]string{
		{"one", "a", "Blue"},
		{"two", "a", "Blue secret"},
		{"two", "b", "Blue secret"},
		{"one", "c", "Blue"},
	} {
		e := s.Event(row[1], 1, Sale(row[0], "1.00", "USD", row[2], ""))
		e.Tenant = row[0]
		s.Apply(e)
	}

	if _, err := s.States.List(t.Context(), readstore.StateFilter{Limit: 1}); !errors.Is(err, event.ErrNoTenant) {
		t.Errorf("without a tenant: %v", err)
	}

	s.tenant = "one"
	page, _ := s.find(readstore.StateFilter{Count: true, Facets: []listing.Field{s.field("customer")}}, "blue")
	if page.Total != 2 || !slices.Equal(page.Facets["customer"], []readstore.Facet{{Value: "one", Count: 2}}) {
		t.Errorf("%+v", page)
	}

	for q, want := range map[string]string{"": "a c", "blue": "a c", "secret": ""} {
		if got := strings.Join(s.pages(readstore.StateFilter{Sort: "id", Limit: 1}, q), " "); got != want {
			t.Errorf("%q finds %q, not %q", q, got, want)
		}
	}
}

// sortEnums verifies that enum values sort in the order of their declaration, not by name.
func sortEnums(t *testing.T, s *Side) {
	placed := Sale("ada", "1.00", "USD", "Blue", "")
	placed.Status = orderv1.OrderStatus_ORDER_STATUS_PLACED
	s.Put("g", placed)
	if _, got := s.find(readstore.StateFilter{Sort: "status"}, "blue"); got != "g a b d" {
		t.Errorf("by status: %s; want the placed order before the paid ones", got)
	}
}

// limitBytes verifies that a page ends at its byte budget, and that the next page continues there.
func limitBytes(t *testing.T, s *Side) {
	large := Sale("zoe", "1.00", "USD", "Anvil", "")
	large.Lines[0].Sku = strings.Repeat("x", readstore.PageBytes*2/5)
	for _, id := range []string{"x", "y", "z"} {
		s.Put(id, large)
	}

	for _, q := range []string{"", "anvil"} {
		f := readstore.StateFilter{Scope: new(policy.Related("zoe", "owner")), Sort: "id"}
		if _, first := s.find(f, q); first != "x y" {
			t.Errorf("the first page of %q has %s", q, first)
		}

		if all := s.pages(f, q); !slices.Equal(all, []string{"x", "y", "z"}) {
			t.Errorf("the pages of %q have %v", q, all)
		}
	}
}

// describeMatches verifies the totals, facets, highlights, filters, sort orders and cursors of a search.
func describeMatches(t *testing.T, side *Side) {
	page, _ := side.find(readstore.StateFilter{
		Count:  true,
		Facets: []listing.Field{side.field("total.currency"), side.field("status"), side.field("customer")},
	}, "blue")
	want := map[string][]readstore.Facet{
		"total.currency": {{Value: "USD", Count: 2}, {Value: "EUR", Count: 1}},
		"status":         {{Value: "paid", Count: 3}},
		"customer":       {{Value: "ada", Count: 2}, {Value: "bea", Count: 1}},
	}
	if diff := gocmp.Diff(want, page.Facets); diff != "" || page.Total != 3 || page.More {
		t.Errorf("%d, %v: %s", page.Total, page.More, diff)
	}

	page, _ = side.find(readstore.StateFilter{}, "ribbon")
	highlights := map[string][]string{"notes.text": {"blue paper, blue <em>ribbon</em>"}}
	if len(page.Items) != 1 || !gocmp.Equal(highlights, page.Items[0].Highlights) {
		t.Errorf("the highlights are %+v", page.Items)
	}

	total, currency := side.field("total"), side.field("total.currency")
	for _, tc := range []struct {
		where []readstore.Condition
		want  string
	}{
		{[]readstore.Condition{{Field: total, Compare: ">=", Values: []any{"10"}}}, "b d"},
		{[]readstore.Condition{{Field: total, Compare: "=", Values: []any{"9.5"}}}, "a"},
		{
			[]readstore.Condition{
				{Field: total, Compare: "<=", Values: []any{"10"}},
				{Field: currency, Compare: "=", Values: []any{"USD"}},
			},
			"a",
		},
		{[]readstore.Condition{{Field: side.field("customer"), Compare: "=", Values: []any{"ada"}}}, "a d"},
		{[]readstore.Condition{{Field: side.field("status"), Compare: "=", Values: []any{"placed"}}}, ""},
	} {
		if _, got := side.find(readstore.StateFilter{Sort: "id", Where: tc.where}, "blue"); got != tc.want {
			t.Errorf("%+v finds %s, not %s", tc.where, got, tc.want)
		}
	}

	_, best := side.find(readstore.StateFilter{}, "blue")
	for sort, want := range map[string]string{
		"":           best,
		"id":         "a b d",
		"-id":        "d b a",
		"total":      "a b d",
		"-total":     "d b a",
		"createdAt":  "a b d",
		"-updatedAt": "d b a",
		"customer":   "a d b",
		"paidAt":     "a b d",
	} {
		if got := strings.Join(side.pages(readstore.StateFilter{Sort: sort, Limit: 1}, "blue"), " "); got != want {
			t.Errorf("sorted by %q, the pages have %s, not %s", sort, got, want)
		}
	}

	page, _ = side.find(readstore.StateFilter{Sort: "id", Limit: 1}, "blue")
	query, _ := fulltext.Parse("train")
	otherSearch := readstore.StateFilter{Sort: "id", Limit: 1, Words: query, Cursor: page.Cursor}
	if _, err := side.States.List(t.Context(), otherSearch); !errors.Is(err, readstore.ErrBadCursor) {
		t.Errorf("a cursor of another search: %v", err)
	}
}

// pages returns the IDs on all pages.
func (s *Side) pages(filter readstore.StateFilter, searchText string) (ids []string) {
	s.t.Helper()
	for {
		page, pageIDs := s.find(filter, searchText)
		ids = append(ids, strings.Fields(pageIDs)...)
		filter.Cursor = page.Cursor
		if filter.Cursor == "" {
			return ids
		}
	}
}

// field returns the list's field with a name.
func (s *Side) field(name string) listing.Field {
	s.t.Helper()
	i := slices.IndexFunc(s.List.Fields, func(f listing.Field) bool { return f.Name == name })
	if i < 0 {
		s.t.Fatalf("there is no field %s", name)
	}

	return s.List.Fields[i]
}

// at returns the time that is the given number of seconds after the first event.
func at(seconds int64) time.Time { return began.Add(time.Duration(seconds) * time.Second) }

// compareFields sorts and filters by every kind of field, with and without search terms. The pages of a list must
// contain each matching row once, in order.
func compareFields(t *testing.T, side *Side) {
	long := strings.Repeat("ü", 101)
	bodies := map[string]*samplev1.Sample{
		"a": {},
		"b": {Number: 10, Owner: "b", Value: 0.1, Flag: true, MeasuredAt: timestamppb.New(at(5))},
		"c": {Number: 9, Owner: long + "b", Value: -1e21, MeasuredAt: timestamppb.New(at(5).Add(1))},
		"d": {
			Number:     -1,
			Owner:      long + "a",
			Value:      math.Inf(1),
			Flag:       true,
			MeasuredAt: timestamppb.New(at(5).Add(500 * time.Millisecond)),
		},
		"e": {Number: 9, Owner: "a\x01<&>", Value: 1.0 / 3, MeasuredAt: timestamppb.New(at(4))},
		"f": {Number: 9, Owner: strings.Repeat("x", 9000), Value: 1.0 / 3, MeasuredAt: timestamppb.New(at(86400))},
	}
	ids := slices.Sorted(maps.Keys(bodies))
	for _, id := range ids {
		bodies[id].Note = "found"
		side.Put(id, bodies[id])
	}

	for _, searchText := range []string{"", "found"} {
		for by, compare := range map[string]func(a, b *samplev1.Sample) int{
			"id":     func(_, _ *samplev1.Sample) int { return 0 },
			"number": func(a, b *samplev1.Sample) int { return cmp.Compare(a.GetNumber(), b.GetNumber()) },
			"value":  func(a, b *samplev1.Sample) int { return cmp.Compare(a.GetValue(), b.GetValue()) },
			"measuredAt": func(a, b *samplev1.Sample) int {
				return a.GetMeasuredAt().AsTime().Compare(b.GetMeasuredAt().AsTime())
			},
			"flag": func(a, b *samplev1.Sample) int {
				return strings.Compare(fmt.Sprint(a.GetFlag()), fmt.Sprint(b.GetFlag()))
			},
		} {
			want := slices.SortedFunc(slices.Values(ids), func(a, b string) int {
				return cmp.Or(compare(bodies[a], bodies[b]), cmp.Compare(a, b))
			})
			if got := side.pages(readstore.StateFilter{Sort: by, Limit: 2}, searchText); !slices.Equal(got, want) {
				t.Errorf("%q by %s: %v, want %v", searchText, by, got, want)
			}

			slices.Reverse(want)
			if got := side.pages(readstore.StateFilter{Sort: "-" + by, Limit: 2}, searchText); !slices.Equal(got,
				want) {
				t.Errorf("%q by -%s: %v, want %v", searchText, by, got, want)
			}
		}

		for _, by := range []string{"owner", "-owner"} {
			got := side.pages(readstore.StateFilter{Sort: by, Limit: 2}, searchText)
			if !slices.Equal(slices.Sorted(slices.Values(got)), ids) {
				t.Errorf("%q by %s: %v", searchText, by, got)
			}
		}

		for _, tc := range []struct {
			name, compare string
			value         any
			want          string
		}{
			{"owner", "=", long + "a", "d"},
			{"owner", "=", long, ""},
			{"owner", "=", "b", "b"},
			{"owner", "=", "", "a"},
			{"number", "=", "9", "c e f"},
			{"number", ">=", "0", "a b c e f"},
			{"number", "<=", "-1", "d"},
			{"number", "<=", "99999999999999999999", "a b c d e f"},
			{"value", "=", 1.0 / 3, "e f"},
			{"value", "<=", 0.0, "a c"},
			{"flag", "=", false, "a c e f"},
			{"flag", "=", true, "b d"},
			{"measuredAt", ">=", at(5), "b c d f"},
			{"measuredAt", "<", at(5), "e"},
			{"measuredAt", "<", at(5).Add(time.Microsecond), "b c e"},
		} {
			where := []readstore.Condition{{Field: side.field(tc.name), Compare: tc.compare, Values: []any{tc.value}}}
			filter := readstore.StateFilter{Sort: "id", Where: where, Limit: 2}
			if got := strings.Join(side.pages(filter, searchText), " "); got != tc.want {
				t.Errorf("%q with %s %s %.20v: %s, want %s", searchText, tc.name, tc.compare, tc.value, got, tc.want)
			}
		}

		page, _ := side.find(readstore.StateFilter{
			Count:  true,
			Facets: []listing.Field{side.field("number"), side.field("flag"), side.field("owner")},
		}, searchText)
		want := map[string][]readstore.Facet{
			"number": {
				{Value: "9", Count: 3},
				{Value: "-1", Count: 1},
				{Value: "0", Count: 1},
				{Value: "10", Count: 1},
			},
			"flag":  {{Value: "false", Count: 4}, {Value: "true", Count: 2}},
			"owner": {{Value: "a\x01<&>", Count: 1}, {Value: "b", Count: 1}},
		}
		if diff := gocmp.Diff(want, page.Facets); diff != "" || page.Total != len(ids) {
			t.Errorf("%q has %d: %s", searchText, page.Total, diff)
		}
	}

	side.Put("nan", &samplev1.Sample{Value: math.NaN(), Note: "found"})
	atLeastOne := []readstore.Condition{{Field: side.field("value"), Compare: ">=", Values: []any{1.0}}}
	for _, searchText := range []string{"", "found"} {
		if _, got := side.find(readstore.StateFilter{Sort: "id", Where: atLeastOne}, searchText); got != "d" {
			t.Errorf("%q with value >= 1: %s, want only d, which is infinite", searchText, got)
		}
	}
}
