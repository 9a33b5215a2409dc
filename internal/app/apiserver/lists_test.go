package apiserver

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	"github.com/cqrsflow/cqrsflow/query"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// trial is an aggregate type of another program. The owner of a trial is in it.
func trial(t testing.TB) *aggregates.Type {
	t.Helper()
	return enginetest.Latest(t, "trial", &samplev1.Sample{}, (*samplev1.Sample).GetOwner)
}

// listed is a fixture with policies, and with a list and queries of another program.
func listed(t *testing.T) (*fixture, *rows) {
	t.Helper()
	typ, trials := trial(t), &rows{owner: "ada"}
	l := listOf(t, typ, listing.Options{
		List:   []string{"status", "number", "measured_at", "note"},
		Search: []string{},
	}, trials)
	trials.one["t-1"] = readstore.State{
		ID:           "t-1",
		Version:      7,
		JSON:         []byte(`{"status": "running"}`),
		Created:      start,
		Updated:      start.Add(time.Second),
		DeadLettered: true,
	}
	trials.found = readstore.Found{
		Total:  1000,
		More:   true,
		Facets: map[string][]readstore.Facet{"status": {{Value: "running", Count: 3}}},
		Page: readstore.Page[readstore.State]{
			Cursor: "next",
			Items: []readstore.State{
				{
					ID:         "t-2",
					Version:    1,
					JSON:       []byte(`{}`),
					Created:    start,
					Updated:    start,
					Highlights: map[string][]string{"note": {"on <em>fire</em>"}},
				},
			},
		},
	}
	words, err := policy.NewVocabulary(append(types(t), typ), policy.ReadModel{Name: "daily_sales"},
		policy.ReadModel{Name: "busy", Relations: []string{"owner"}})
	if err != nil {
		t.Fatal(err)
	}

	set, err := policy.Parse(words, append(slices.DeleteFunc(policy.Defaults(), func(s policy.Source) bool {
		return strings.HasSuffix(s.Name, "identity.cedar")
	}), policy.Source{
		Name: "own",
		Text: []byte(`@id("own")
permit (principal in Role::"customer", action in [Action::"trials.read", Action::"busy.read"], resource) when { resource.owner == principal };`),
	}))
	if err != nil {
		t.Fatal(err)
	}

	call := func(path string, relations map[string]string) queryserver.CustomQuery {
		o := queryserver.OperationOf(query.Spec[[]string]{
			Path:      path,
			Model:     "busy",
			Relations: relations,
			Params:    map[string]string{"why": "Why."},
		})
		return queryserver.CustomQuery{
			Operation: o,
			Action:    "busy.read",
			Reads:     readstore.Model{Name: "busy"},
			Handle: func(_ context.Context, r *query.Request) (any, error) {
				switch r.Path["who"] {
				case "nobody":
					return nil, fmt.Errorf("who: %w", event.ErrNotFound)
				case "wrong":
					return nil, fmt.Errorf("%w: there is no such way of asking", event.ErrMalformed)
				case "broken":
					return nil, errors.New("secret")
				}

				return []string{r.Path["who"], r.Scope, r.Principal.ID, r.Params.Get("why")}, nil
			},
		}
	}
	f := newFixture(t, func(c *setup) {
		c.Authenticate, c.Access = byName, set
		c.Aggregates = append(c.Aggregates, typ)
		c.Lists = []queryserver.List{l}
		c.CustomQueries = []queryserver.CustomQuery{
			call("/v1/busy/{who}", map[string]string{"owner": "who = $user"}), call("/v1/busy", nil),
		}
		c.Progress["trials"], c.Progress["busy"] = &readModel{}, &readModel{}
		c.Models = []readstore.Model{trials.model, {Name: "busy"}}
	})
	return f, trials
}

func TestLists(t *testing.T) {
	f, rows := listed(t)
	r := f.as("root/admin", http.MethodGet, "/v1/trials/t-1", "").want(200)
	if want := `{"id":"t-1","version":7,"createdAt":"2026-01-31T12:00:00.123456Z","updatedAt":"2026-01-31T12:00:01.123456Z","status":"running"}` + "\n"; r.body != want || r.header.Get("ETag") != `"7"` || r.header.Get("Cqrs-Stale") != "dead-letters" {
		t.Errorf("one is %v %s", r.header, r.body)
	}

	r = f.as("root/admin", http.MethodGet,
		"/v1/trials?q=%22on%20fire%22&status=running&minNumber=3&measuredTo=1997-01-31&note=x&limit=3&cursor=c", "").
		want(200)
	item := `"items":[{"id":"t-2","version":1,"createdAt":"2026-01-31T12:00:00.123456Z","updatedAt":"2026-01-31T12:00:00.123456Z"}],`
	if want := `{` + item + `"highlights":{"t-2":{"note":["on <em>fire</em>"]}},"cursor":"next"}` +
		"\n"; r.body != want {
		t.Errorf("the list is %s", r.body)
	}

	if r := f.as("root/admin", http.MethodGet, "/v1/trials?facets=status,number&q=x", "").
		want(200); !strings.Contains(r.body, `],"total":1000,"more":true`) || len(rows.filter.Facets) != 2 ||
		rows.filter.Sort != "" {
		t.Errorf("the first page is %s, requested as %+v", r.body, rows.filter)
	}

	f.as("root/admin", http.MethodGet,
		"/v1/trials?q=%22on%20fire%22&status=running&minNumber=3&measuredTo=1997-01-31&note=x&limit=3&cursor=c", "").
		want(200)
	var got []string
	for _, c := range rows.filter.Where {
		got = append(got, fmt.Sprint(c.Field.Name, c.Compare, c.Values))
	}

	want := []string{"status=[running]", "number>=[3]", "measuredAt<[1997-02-01 00:00:00 +0000 UTC]", "note=[x]"}
	if diff := cmp.Diff(want, got); diff != "" || rows.filter.Limit != 3 || rows.filter.Cursor != "c" ||
		len(rows.filter.Words) != 1 {
		t.Errorf("%+v: %s", rows.filter, diff)
	}

	for _, bad := range []string{
		"status=asleep", "number=1.5", "number=--1", "measuredFrom=soon", "colour=red",
		"note=", "status=", "sort=", "facets=", "limit=", "note=%00", "limit=0", "q=%ff", "facets=measuredAt",
		"status=running&status=", "status=running&status=asleep", "status=running,running", "minNumber=1&minNumber=2",
		"note=x" + strings.Repeat("&note=x", reads.MaxValues), "q=" + strings.Repeat("w+", 33),
	} {
		if p := f.as("root/admin", http.MethodGet, "/v1/trials?"+bad, "").want(400).problem(); len(p.Errors) != 1 ||
			p.Errors[0].Field != strings.Split(bad, "=")[0] {
			t.Errorf("%s: %+v", bad, p)
		}
	}
}

func TestFiltersWithSeveralValues(t *testing.T) {
	f, rows := listed(t)
	f.as("root/admin", http.MethodGet,
		"/v1/trials?number=007&note=a,b&number=-0&note=c&facets=status&facets=note,status", "").want(200)
	if got := fmt.Sprint(rows.filter.Where[0].Values, rows.filter.Where[1].Values,
		len(rows.filter.Facets)); got != "[0 7] [a,b c] 2" {
		t.Error(got)
	}

	for _, n := range []int{reads.MaxValues + 1, 10_000, 10_001} {
		if p := f.as("root/admin", http.MethodGet, "/v1/trials?note=x"+strings.Repeat("&note=x", n-1), "").want(400).
			problem(); !strings.Contains(p.Detail, fmt.Sprint("has ", n)) || !strings.Contains(p.Detail, "100") {
			t.Errorf("%d values: %s", n, p.Detail)
		}
	}
}

// A search knows what was waited for, so that it queries no index that is behind.
func TestSearchesGetThePositions(t *testing.T) {
	f, rows := listed(t)
	f.do(http.MethodGet, "/v1/trials?q=fire", "", "Authorization", "Bearer root/admin", "Cqrs-After", "order/3@7").
		want(200)
	if got := fmt.Sprint(rows.filter.After); got != "[order/3@7]" {
		t.Errorf("it searches after %s", got)
	}
}

// Lists show only rows that policies permit: all, the caller's own, or none.
func TestListsShowWhatTheCallerMaySee(t *testing.T) {
	f, rows := listed(t)
	f.history.snapshot = aggregates.Snapshot{Version: 7, State: &samplev1.Sample{Owner: "ada"}} // t-1 is dead-lettered
	for who, status := range map[string]int{
		"ada/customer": 200,
		"bea/customer": 404,
		"ada/clerk":    403,
		"ada/auditor":  200,
		"":             401,
	} {
		f.as(who, http.MethodGet, "/v1/trials/t-1", "").want(status)
		if status == 404 {
			status = 200 // the list is there, without that trial
		}

		rows.filter = readstore.StateFilter{}
		f.as(who, http.MethodGet, "/v1/trials", "").want(status)
		owner, _, _ := strings.Cut(who, "/customer")
		if strings.HasSuffix(who, "customer") && rows.filter.Scope.User != owner ||
			strings.HasSuffix(who, "auditor") && rows.filter.Scope.User != "" ||
			status != 200 && rows.filter.Limit != 0 {
			t.Errorf("%s is shown %+v", who, rows.filter)
		}
	}
}

func TestOwnQueries(t *testing.T) {
	f, _ := listed(t)
	for _, tc := range []struct {
		who, path string
		status    int
		want      string
	}{
		{"root/admin", "/v1/busy/ada?why=so", 200, `["ada","true","root","so"]`},
		{"ada/customer", "/v1/busy/ada", 200, `["ada","((who = current_setting('cqrsflow.user')))","ada",""]`},
		{"ada/customer", "/v1/busy", 403, ""}, // it would show rows of others
		{"ada/auditor", "/v1/busy", 200, `["","true","ada",""]`},
		{"ada/clerk", "/v1/busy/ada", 403, ""},
		{"root/admin", "/v1/busy/nobody", 404, ""},
		{"root/admin", "/v1/busy/wrong", 400, "there is no such way of asking"},
		{"root/admin", "/v1/busy/broken", 500, "Something went wrong"},
		{"root/admin", "/v1/busy?who=ada", 400, "there are why"},
		{"root/admin", "/v1/busy?why=%ff", 400, "not valid UTF-8"},
	} {
		if r := f.as(tc.who, http.MethodGet, tc.path, "").want(tc.status); !strings.Contains(r.body, tc.want) ||
			strings.Contains(r.body, "secret") {
			t.Errorf("%s as %s: %s", tc.path, tc.who, r.body)
		}
	}
}

// The lists and queries that a program adds are in the document, and their read models can be waited for.
func TestOwnPartsAreDocumented(t *testing.T) {
	f, _ := listed(t)
	f.api.cfg.Comments = map[string]string{"cqrsflow.sample.v1.Sample.note": "A comment of theirs."}
	if err := f.api.buildDocuments(); err != nil {
		t.Fatal(err)
	}

	document, err := f.api.documents.OpenAPI()
	if err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{
		`"/v1/trials"`, `"/v1/trials/{id}"`, `"minNumber"`, `"measuredFrom"`, `"createdAt"`,
		`"/v1/busy/{who}"`, "A comment of theirs.",
	} {
		if !strings.Contains(string(document), want) {
			t.Errorf("the document lacks %s", want)
		}
	}

	if got := f.api.cfg.Reads.WaitFor()["sql"]; !strings.Contains(strings.Join(got, " "), "trials busy") {
		t.Errorf("sql is %v", got)
	}
}

func TestNotAndAllOfParameters(t *testing.T) {
	typ, trials := trial(t), &rows{}
	f := newFixture(t, func(c *setup) {
		c.Aggregates = append(c.Aggregates, typ)
		c.Lists = []queryserver.List{listOf(t, typ, listing.Options{List: []string{"number", "tags"}}, trials)}
		c.Progress["trials"] = &readModel{}
	})

	f.do(http.MethodGet, "/v1/trials?number.not=07&tags.not=old&tags.all=red&tags.all=blue", "").want(200)
	var got []string
	for _, c := range trials.filter.Where {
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
		if p := f.do(http.MethodGet, "/v1/trials?"+param, "").want(400).problem(); p.Errors[0].Field != name {
			t.Errorf("%s: the problem names %q, want %q", param, p.Errors[0].Field, name)
		}
	}
}
