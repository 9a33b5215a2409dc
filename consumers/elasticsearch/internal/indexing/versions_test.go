//go:build integration || full

package indexing_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/indexing"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/testkit/elastictest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

// active returns the version that readers see.
func active(t *testing.T, v *indexing.Versions) rebuild.Version {
	t.Helper()
	if err := v.Maintain(t.Context()); err != nil {
		t.Log(err) // The driver continues, too.
	}

	all, err := v.Versions(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	one, _ := rebuild.Of(all, operator.VersionActive)
	return one
}

// An index that was deleted, or replaced by another one, is filled again from the start of the log.
func TestLostIndex(t *testing.T) {
	t.Parallel()
	for _, replaced := range []bool{false, true} {
		s, server := open(t)
		v := s.Versions
		e := s.Event("a", 1, blue("ada"))
		s.Apply(e)
		before := active(t, v)
		if before.StorageID == "" || active(t, v) != before {
			t.Fatalf("the version is %+v", before)
		}

		lost := server.Names()[0]
		if err := s.Index.Client.Delete(t.Context(), lost); err != nil {
			t.Fatal(err)
		}

		next := searchtest.Batch(s.Mirror, e)
		var poison *readmodel.RejectionError
		if err := s.Mirror.Apply(t.Context(), next); !errors.Is(err, event.ErrUnavailable) || errors.As(err, &poison) {
			t.Errorf("without its index: %v", err)
		}

		if replaced {
			if _, err := s.Index.Client.Create(t.Context(), lost, s.Index.Layout()); err != nil {
				t.Fatal(err)
			}
		}

		if now := active(t, v); now.StorageID != "" {
			t.Errorf("replaced %v: the loss is not noticed: %+v", replaced, now)
		}

		if err := v.Restore(t.Context()); err != nil {
			t.Fatal(err)
		}

		if now := active(t, v); now.StorageID == "" || now.StorageID == before.StorageID {
			t.Errorf("replaced %v: the restored version is %+v", replaced, now)
		}

		s.Mirror = s.openSession(t, v)
		if !applied(t, s, e) {
			t.Error("it is not filled")
		}

		names := server.Names()
		if i := slices.Index(names, lost); i >= 0 {
			names = slices.Delete(names, i, i+1)
		}
		if len(names) != 1 || ids(server.Documents(names[0])) != "a" {
			t.Errorf("replaced %v: the indexes are %v", replaced, server.Names())
		}
	}
}

// Searches use an index only once it has had everything.
func TestFilled(t *testing.T) {
	t.Parallel()
	s, _ := open(t)
	first := s.Event("a", 1, blue("ada"))
	second := s.Event("b", 1, blue("bea"))
	third := s.Event("c", 1, blue("cleo"))
	apply := func(to runner.Session, e event.Recorded) {
		t.Helper()
		if err := to.Apply(t.Context(), searchtest.Batch(to, e)); err != nil {
			t.Fatal(err)
		}
	}
	s.Apply(first)
	apply(s.Rows, second)
	filled := func() (is bool) {
		t.Helper()
		if err := s.Store.Pool().QueryRow(t.Context(), "SELECT filled FROM cqrsflow_views.lab_tests_search").
			Scan(&is); err != nil {
			t.Fatal(err)
		}

		return is
	}
	waits := func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		return errors.Is(s.Versions.Index(ctx, 1), context.DeadlineExceeded)
	}
	if !waits() || filled() {
		t.Error("it counts as filled although a document is missing")
	}

	apply(s.Rows, third)
	apply(s.Mirror, second)
	if !waits() || filled() {
		t.Error("it counts as filled once it has what the rows had, although they are ahead by now")
	}

	apply(s.Mirror, third)
	must(t, s.Versions.Index(t.Context(), 1))
	if !filled() {
		t.Error("it does not count as filled")
	}
}

// While Elasticsearch does not respond, an index does not count as lost.
func TestElasticsearchIsAway(t *testing.T) {
	t.Parallel()
	s, server := open(t)
	s.Put("a", blue("ada"))
	v := s.Versions
	before := active(t, v)
	server.Stop()
	if now := active(t, v); now != before {
		t.Errorf("%+v became %+v", before, now)
	}
}

// The index of a version that was dropped is deleted, and no other one.
func TestUnusedIndexes(t *testing.T) {
	t.Parallel()
	s, server := open(t)
	s.Put("a", blue("ada"))
	used := server.Names()
	owner := strings.TrimPrefix(used[0][:strings.LastIndexByte(used[0], '-')], "cqrsflow-")
	// The second is that of another system with the same prefix.
	for _, name := range []string{owner + "-old", s.Index.Name() + "-ffffffff-theirs", "other"} {
		if _, err := s.Index.Client.Create(t.Context(), s.Index.Client.Name(name), s.Index.Layout()); err != nil {
			t.Fatal(err)
		}
	}

	active(t, s.Versions)
	if want := append(used, "cqrsflow-lab_tests_search-ffffffff-theirs", "cqrsflow-other"); !slices.Equal(want,
		server.Names()) {
		t.Errorf("%v are left, not %v", server.Names(), want)
	}
}

// After `dev --reset`, the versions of streams begin again, so the former index would ignore their documents.
func TestANewDatabaseGetsNewIndexes(t *testing.T) {
	t.Parallel()
	former, server := open(t)
	former.Apply(former.Event("a", 1, blue("ada")), former.Event("a", 2, blue("ada")))
	former.Put("b", blue("bea"))
	formerName := server.Names()[0]
	formerDocuments := server.Documents(formerName)

	s := newSide(t, pgtest.URL(t), former.Index.Client, searchtest.Sales(t),
		listing.Options{List: []string{"customer", "total"}, Search: []string{"lines.name"}})
	s.Put("a", blue("cleo"))
	active(t, s.Versions)

	names := slices.DeleteFunc(server.Names(), func(name string) bool { return name == formerName })
	require.Len(t, names, 1)
	assert.Equal(t, "a", ids(server.Documents(names[0])))
	assert.Contains(t, server.Documents(names[0])["a"], `"customer":"cleo"`)
	assert.Equal(t, formerDocuments, server.Documents(formerName), "it could belong to another installation")

	abandoned, err := indexing.Abandoned(t.Context(), s.Store.Pool(), s.Index.Client)
	require.NoError(t, err)
	assert.Equal(t, []string{formerName}, abandoned)
}

// Other programs must not find the documents of a former database while the new index is being filled.
func TestANewDatabaseRemovesTheAliasFromTheFormerIndex(t *testing.T) {
	t.Parallel()
	const alias, former = "cqrsflow-sales", "cqrsflow-sales-ffffffff-ffffffff"
	updates := make(chan []byte, 1)
	routes := http.NewServeMux()
	routes.Handle("/", elastictest.New(t))
	routes.HandleFunc("GET /"+alias+"-*/_alias", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{%q: {"aliases": {%q: {}, %q: {}}}}`, former, former+"-write", alias)
	})
	routes.HandleFunc("POST /_aliases", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		updates <- body
		fmt.Fprint(w, `{"acknowledged": true}`)
	})
	server := httptest.NewServer(routes)
	t.Cleanup(server.Close)

	url := pgtest.URL(t)
	s := searchtest.New(t, url, searchtest.Sales(t), listing.Options{})
	layout, err := elastic.ParseLayout(`{"mappings": {"properties": {"customer": {"type": "keyword"}}}}`)
	require.NoError(t, err)
	custom := &indexing.Custom{Name: "sales", Version: 1, Layout: layout}
	index := indexing.Index{List: s.List, Client: connect(t, server.URL), Custom: custom}
	require.NoError(t, postgres.Migrate(t.Context(), postgres.Config{URL: url}, index))
	recorded, err := s.Store.Versions(index)
	require.NoError(t, err)

	versions := indexing.NewVersions(s.Store, recorded, index, slog.New(slog.DiscardHandler))
	require.NoError(t, versions.Maintain(t.Context()))

	require.Len(t, updates, 1)
	assert.JSONEq(t, fmt.Sprintf(`{"actions": [{"remove": {"index": %q, "alias": %q}}]}`, former, alias),
		string(<-updates))
}

// The index of a dropped version may contain erased personal data, so its deletion does not wait for the next interval.
func TestIndexIsDeletedWithItsVersion(t *testing.T) {
	t.Parallel()
	s, server := open(t)
	want := server.Names()
	next, _, err := s.Versions.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	if _, err := s.Versions.Prepare(t.Context(), next.Number); err != nil {
		t.Fatal(err)
	}

	active(t, s.Versions)
	if got := server.Names(); len(got) != 2 {
		t.Fatalf("got the indexes %v, want one for each of the two versions", got)
	}

	if _, err := s.Versions.Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}

	active(t, s.Versions)
	if got := server.Names(); !slices.Equal(got, want) {
		t.Errorf("got the indexes %v, want %v", got, want)
	}
}
