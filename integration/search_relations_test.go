//go:build integration || full

package integration_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/school"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
)

// A teacher leaves a course while Elasticsearch accepts no documents. No search reveals the course to her, although the
// index still has its old document.
func TestLeavingWhileTheIndexIsPaused(t *testing.T) {
	t.Parallel()
	containers.Require(t)
	prefix := fmt.Sprint("relations", time.Now().UnixNano())
	url := startSchool(t, prefix)
	const admin, grace = "Login: admin", "Login: teacher"
	for _, request := range []string{
		`go/open {"title": "Course on Gophers", "capacity": 9, "price": 111}`,
		`sql/open {"title": "Course on Tables", "capacity": 9, "price": 222}`,
		`art/open {"title": "Course on Art", "capacity": 9, "price": 333}`,
		`go/add-teacher {"teacher": "teacher"}`,
		`sql/add-teacher {"teacher": "teacher"}`,
	} {
		send(t, "POST "+url+"/v1/courses/"+request, admin, "Cqrs-Wait-For: sql")
	}

	index := containers.Elasticsearch(t).URL + "/" + prefix + "-courses_search-*"
	awaitSearchesIn(t, index, url)

	search := url + "/v1/courses?q=course&facets=price"
	live := livetest.Open(t, 200, search, grace)
	live.Until(t, "Gophers")

	send(t, "PUT "+index+`/_settings {"index.blocks.write": true}`)
	_, removed := send(t, "POST "+url+`/v1/courses/go/remove-teacher {"teacher": "teacher"}`, admin)

	results := map[string]string{"live": live.Until(t, "")}
	results["with Cqrs-After"], _ = send(t, "GET "+search, grace, "Cqrs-After: "+removed.Get("Cqrs-Position"))
	results["without Cqrs-After"], _ = send(t, "GET "+search, grace)
	results["a page of one"], _ = send(t, "GET "+search+"&sort=price&limit=1", grace)
	for name, got := range results {
		for _, want := range []string{`"total":1`, `"price":[{"value":"222","count":1}]`, "Tables", `"highlights"`} {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s in it", name, got, want)
			}
		}

		if strings.Contains(got, "Gophers") || strings.Contains(got, `"cursor":"`) {
			t.Errorf("%s: got %s, want neither the course nor a further page", name, got)
		}
	}
}

// awaitSearchesIn returns once the school's searches use an index, which happens when the index is filled.
func awaitSearchesIn(t *testing.T, index, url string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for {
		found, _ := send(t, "GET "+url+"/v1/courses?q=course", "Login: admin")
		statistics, _ := send(t, "GET "+index+"/_stats/search")
		isSearched := strings.Contains(statistics, `"query_total"`) && !strings.Contains(statistics, `"query_total":0`)
		if isSearched && strings.Contains(found, `"total":3`) {
			return
		}

		if err := backoff.Sleep(ctx, 100*time.Millisecond); err != nil {
			t.Fatalf("searches do not use the index: %s", statistics)
		}
	}
}

// startSchool runs the sample school with the search index until the test ends, and returns its URL. The header "Login"
// contains both the ID and the role of the caller.
func startSchool(t *testing.T, prefix string) string {
	t.Helper()
	const freePort = "127.0.0.1:0"
	app, err := cqrsflow.New(cqrsflow.Config{
		Prefix:     prefix,
		DataDir:    t.TempDir(),
		OpsAddr:    freePort,
		Partitions: 1,
		Logger:     slog.New(slog.DiscardHandler),
		Authenticate: func(r *http.Request) (principal.Principal, error) {
			name := r.Header.Get("Login")
			return principal.Principal{Kind: principal.User, ID: name, Roles: []string{name}, Tenant: "acme"}, nil
		},
	}, append(school.Parts(), embedded.Config{Kafka: freePort}.Part(),
		elasticsearch.Config{URL: []string{containers.Elasticsearch(t).URL}}.Part())...)
	if err != nil {
		t.Fatal(err)
	}

	server := httptest.NewServer(app)
	t.Cleanup(server.Close)

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		defer cancel()
		if err := app.Run(t.Context()); err != nil {
			t.Errorf("run the school: %v", err)
		}
	})
	if err := app.Ready(ctx); err != nil {
		t.Fatal(err)
	}

	return server.URL
}

// send sends a request such as `POST http://… {"a": 1}`, with headers such as "Name: value". It fails the test unless
// the status is 200.
func send(t *testing.T, request string, headers ...string) (body string, header http.Header) {
	t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	url, content, _ := strings.Cut(rest, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Content-Type", "application/json")
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Set(name, value)
	}

	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: got %s %s, %v; want 200", request, response.Status, text, err)
	}

	return string(text), response.Header
}
