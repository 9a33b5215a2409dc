package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

func TestLists(t *testing.T) {
	f, rows := apitest.Listed(t)
	r := f.As("root/admin", http.MethodGet, "/v1/trials/t-1", "").Want(200)
	if want := `{"id":"t-1","version":7,"createdAt":"2026-01-31T12:00:00.123456Z","updatedAt":"2026-01-31T12:00:01.123456Z","status":"running"}` + "\n"; r.Body != want || r.Header.Get("ETag") != `"7"` || r.Header.Get("Cqrs-Stale") != "dead-letters" {
		t.Errorf("one is %v %s", r.Header, r.Body)
	}

	r = f.As("root/admin", http.MethodGet,
		"/v1/trials?q=%22on%20fire%22&status=running&minNumber=3&measuredTo=1997-01-31&note=x&limit=3&cursor=c", "").
		Want(200)
	item := `"items":[{"id":"t-2","version":1,"createdAt":"2026-01-31T12:00:00.123456Z","updatedAt":"2026-01-31T12:00:00.123456Z"}],`
	if want := `{` + item + `"highlights":{"t-2":{"note":["on <em>fire</em>"]}},"cursor":"next"}` +
		"\n"; r.Body != want {
		t.Errorf("the list is %s", r.Body)
	}

	if r := f.As("root/admin", http.MethodGet, "/v1/trials?facets=status,number&q=x", "").
		Want(200); !strings.Contains(r.Body, `],"total":1000,"more":true`) || len(rows.Filter.Facets) != 2 ||
		rows.Filter.Sort != "" {
		t.Errorf("the first page is %s, requested as %+v", r.Body, rows.Filter)
	}

	f.As("root/admin", http.MethodGet,
		"/v1/trials?q=%22on%20fire%22&status=running&minNumber=3&measuredTo=1997-01-31&note=x&limit=3&cursor=c", "").
		Want(200)
	var got []string
	for _, c := range rows.Filter.Where {
		got = append(got, fmt.Sprint(c.Field.Name, c.Compare, c.Values))
	}

	want := []string{"status=[running]", "number>=[3]", "measuredAt<[1997-02-01 00:00:00 +0000 UTC]", "note=[x]"}
	if diff := cmp.Diff(want, got); diff != "" || rows.Filter.Limit != 3 || rows.Filter.Cursor != "c" ||
		len(rows.Filter.Words) != 1 {
		t.Errorf("%+v: %s", rows.Filter, diff)
	}

	for _, bad := range []string{
		"status=asleep", "number=1.5", "number=--1", "measuredFrom=soon", "colour=red",
		"note=", "status=", "sort=", "facets=", "limit=", "note=%00", "limit=0", "q=%ff", "facets=measuredAt",
		"status=running&status=", "status=running&status=asleep", "status=running,running", "minNumber=1&minNumber=2",
		"note=x" + strings.Repeat("&note=x", reads.MaxValues), "q=" + strings.Repeat("w+", 33),
	} {
		if p := f.As("root/admin", http.MethodGet, "/v1/trials?"+bad, "").Want(400).Problem(); len(p.Errors) != 1 ||
			p.Errors[0].Field != strings.Split(bad, "=")[0] {
			t.Errorf("%s: %+v", bad, p)
		}
	}
}

func TestFiltersWithSeveralValues(t *testing.T) {
	f, rows := apitest.Listed(t)
	f.As("root/admin", http.MethodGet,
		"/v1/trials?number=007&note=a,b&number=-0&note=c&facets=status&facets=note,status", "").Want(200)
	if got := fmt.Sprint(rows.Filter.Where[0].Values, rows.Filter.Where[1].Values,
		len(rows.Filter.Facets)); got != "[0 7] [a,b c] 2" {
		t.Error(got)
	}

	for _, n := range []int{reads.MaxValues + 1, 10_000, 10_001} {
		if p := f.As("root/admin", http.MethodGet, "/v1/trials?note=x"+strings.Repeat("&note=x", n-1), "").Want(400).
			Problem(); !strings.Contains(p.Detail, fmt.Sprint("has ", n)) || !strings.Contains(p.Detail, "100") {
			t.Errorf("%d values: %s", n, p.Detail)
		}
	}
}

// A search knows what was waited for, so that it queries no index that is behind.
func TestSearchesGetThePositions(t *testing.T) {
	f, rows := apitest.Listed(t)
	f.Do(http.MethodGet, "/v1/trials?q=fire", "", "Authorization", "Bearer root/admin", "Cqrs-After", "order/3@7").
		Want(200)
	if got := fmt.Sprint(rows.Filter.After); got != "[order/3@7]" {
		t.Errorf("it searches after %s", got)
	}
}

// Lists show only rows that policies permit: all, the caller's own, or none.
func TestListsShowWhatTheCallerMaySee(t *testing.T) {
	f, rows := apitest.Listed(t)
	f.History.Snapshot = aggregates.Snapshot{Version: 7, State: &samplev1.Sample{Owner: "ada"}} // t-1 is dead-lettered
	for who, status := range map[string]int{
		"ada/customer": 200,
		"bea/customer": 404,
		"ada/clerk":    403,
		"ada/auditor":  200,
		"":             401,
	} {
		f.As(who, http.MethodGet, "/v1/trials/t-1", "").Want(status)
		if status == 404 {
			status = 200 // the list is there, without that trial
		}

		rows.Filter = readstore.StateFilter{}
		f.As(who, http.MethodGet, "/v1/trials", "").Want(status)
		owner, _, _ := strings.Cut(who, "/customer")
		if strings.HasSuffix(who, "customer") && rows.Filter.Scope.User != owner ||
			strings.HasSuffix(who, "auditor") && rows.Filter.Scope.User != "" ||
			status != 200 && rows.Filter.Limit != 0 {
			t.Errorf("%s is shown %+v", who, rows.Filter)
		}
	}
}

func TestOwnQueries(t *testing.T) {
	f, _ := apitest.Listed(t)
	for _, tc := range []struct {
		who, path string
		status    int
		want      string
	}{
		{"root/admin", "/v1/busy/ada?why=so", 200, `["ada","all","root","so"]`},
		{"ada/customer", "/v1/busy/ada", 200, `["ada","owner","ada",""]`},
		{"ada/customer", "/v1/busy", 403, ""}, // it would show rows of others
		{"ada/auditor", "/v1/busy", 200, `["","all","ada",""]`},
		{"ada/clerk", "/v1/busy/ada", 403, ""},
		{"root/admin", "/v1/busy/nobody", 404, ""},
		{"root/admin", "/v1/busy/wrong", 400, "there is no such way of asking"},
		{"root/admin", "/v1/busy/broken", 500, "Something went wrong"},
		{"root/admin", "/v1/busy?who=ada", 400, "there are why"},
		{"root/admin", "/v1/busy?why=%ff", 400, "not valid UTF-8"},
	} {
		if r := f.As(tc.who, http.MethodGet, tc.path, "").Want(tc.status); !strings.Contains(r.Body, tc.want) ||
			strings.Contains(r.Body, "secret") {
			t.Errorf("%s as %s: %s", tc.path, tc.who, r.Body)
		}
	}
}

func TestNotAndAllOfParameters(t *testing.T) {
	typ, trials := apitest.Trial(t), &apitest.Rows{}
	f := apitest.New(t, func(c *apitest.Setup) {
		c.Aggregates = append(c.Aggregates, typ)
		c.Lists = []queryserver.List{apitest.ListOf(t, typ, listing.Options{List: []string{"number", "tags"}}, trials)}
		c.Progress["trials"] = &apitest.ReadModel{}
	})

	f.Do(http.MethodGet, "/v1/trials?number.not=07&tags.not=old&tags.all=red&tags.all=blue", "").Want(200)
	var got []string
	for _, c := range trials.Filter.Where {
		got = append(got, fmt.Sprintf("%s %v all=%t negated=%t", c.Field.Name, c.Values, c.All, c.Negated))
	}

	want := []string{
		"number [7] all=false negated=true",
		"tags [old] all=false negated=true",
		"tags [blue red] all=true negated=false",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the conditions differ (-want +got):\n%s", diff)
	}

	for _, param := range []string{"number.all=1", "number.not=x", "tags.not="} {
		name, _, _ := strings.Cut(param, "=")
		if p := f.Do(http.MethodGet, "/v1/trials?"+param, "").Want(400).Problem(); p.Errors[0].Field != name {
			t.Errorf("%s: the problem names %q, want %q", param, p.Errors[0].Field, name)
		}
	}
}
