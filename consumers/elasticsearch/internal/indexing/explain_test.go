//go:build integration || full

package indexing_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/indexing"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// faultyServer is a way in which Elasticsearch fails, with the problem that the caller of a query must get.
type faultyServer struct{ name, url, code, detail string }

// timedOut is the detail for a server that never responds.
const timedOut = "did not respond in time"

// respondWith returns the URL of a server that sends the same error for every request.
func respondWith(t *testing.T, status int, body string) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, `{"error":`+body+`}`)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// hangingServer returns the URL of a server that never responds.
func hangingServer(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-t.Context().Done() }))
	t.Cleanup(server.Close)
	return server.URL
}

// outages returns servers that fail for every request.
func outages(t *testing.T) []faultyServer {
	t.Helper()
	untrusted := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(untrusted.Close)
	withoutTLS := strings.Replace(respondWith(t, 200, "{}"), "http:", "https:", 1)
	const denied, rejected = `{"type":"security_exception"}`, `{"type":"es_rejected_execution_exception"}`
	return []faultyServer{
		{"refused connection", "http://127.0.0.1:1", "unavailable", "cannot be reached"},
		{"wrong password", respondWith(t, 401, denied), "misconfigured", "denies this application access"},
		{"missing privilege", respondWith(t, 403, denied), "misconfigured", "denies this application access"},
		{"untrusted certificate", untrusted.URL, "misconfigured", "No secure connection"},
		{"no TLS", withoutTLS, "misconfigured", "No secure connection"},
		{"full queue", respondWith(t, 429, rejected), "unavailable", "overloaded"},
		{"block", respondWith(t, 403, `{"type":"cluster_block_exception"}`), "unavailable", "blocked"},
		{"server error", respondWith(t, 500, `{"type":"exception"}`), "unavailable", "has failed"},
	}
}

// through returns the side's index with a client of the faulty server.
func (f faultyServer) through(t *testing.T, s *side) indexing.Index {
	t.Helper()
	timeout := time.Minute // On a busy machine, a TLS handshake alone can take more than a second.
	if f.detail == timedOut {
		timeout = time.Second
	}

	client, err := elastic.Connect(elastic.Config{URLs: []string{f.url}, Timeout: timeout})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	index := s.Index
	index.Client = client
	return index
}

func (f faultyServer) assertReported(t *testing.T, err error) {
	t.Helper()
	require.Error(t, err, f.name)
	problem := api.ProblemOf(err)
	assert.Equal(t, f.code, problem.Code, "%s: %v", f.name, err)
	assert.Contains(t, problem.Detail, f.detail, f.name)
	assert.NotContains(t, problem.Detail, "127.0.0.1", f.name)
}

func queried(t *testing.T, s *side, index indexing.Index) *indexing.Queried {
	t.Helper()
	pool := s.Store.Pool()
	model := readstore.Model{Name: index.Name()}
	return indexing.NewQueried(pool, index, model, waiter(t, readstore.WaiterConfig{Pool: pool}))
}

func TestOutageIsNotReportedAsFilling(t *testing.T) {
	t.Parallel()
	s, _ := open(t)
	_, err := queried(t, s, s.Index).Bind(t.Context(), "")
	faultyServer{name: "no fault", code: "unavailable", detail: "being filled"}.assertReported(t, err)

	hanging := faultyServer{"no response", hangingServer(t), "unavailable", timedOut}
	for _, fault := range append(outages(t), hanging) {
		index := fault.through(t, s)
		_, err := queried(t, s, index).Bind(t.Context(), "")
		fault.assertReported(t, err)

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		_, err = queried(t, s, index).Wait(ctx, []event.Position{{Aggregate: s.List.Type.Name}})
		cancel()
		fault.assertReported(t, err)

		_, err = index.Verify(t.Context(), s.Store.Pool(), func(_, _ int64) {})
		fault.assertReported(t, err)
	}
}

func TestFailedSearchNamesItsCause(t *testing.T) {
	t.Parallel()
	s, _, _ := indexed(t)
	firstPage, err := s.States.List(t.Context(), forBlue(t, readstore.StateFilter{Limit: 1}))
	require.NoError(t, err)

	search := func(fault faultyServer) error {
		ctx, err := queried(t, s, fault.through(t, s)).Bind(t.Context(), "")
		require.NoError(t, err, fault.name)
		_, err = indexing.Search(ctx, []byte(`{}`))
		return err
	}
	missing := faultyServer{
		"missing index", respondWith(t, 404, `{"type":"index_not_found_exception"}`), "unavailable", "is missing",
	}
	hanging := faultyServer{"no response", hangingServer(t), "query_timeout", timedOut}
	for _, fault := range append(outages(t), missing, hanging) {
		fault.assertReported(t, search(fault))

		// PostgreSQL cannot continue a search that the index has begun.
		states := indexing.NewStates(readstore.NewStates(s.Store.Pool(), s.List), fault.through(t, s).Client)
		_, err := states.List(t.Context(), forBlue(t, readstore.StateFilter{Limit: 1, Cursor: firstPage.Cursor}))
		fault.assertReported(t, err)
	}

	const buckets = `{"type":"search_phase_execution_exception","caused_by":{"type":"too_many_buckets_exception"}}`
	for _, fault := range []faultyServer{
		{"too many buckets", respondWith(t, 400, buckets), "query_too_large", "too many buckets"},
		{"too many buckets in OpenSearch", respondWith(t, 503, buckets), "query_too_large", "too many buckets"},
		{"malformed search", respondWith(t, 400, `{"type":"parsing_exception"}`), "internal", "went wrong"},
	} {
		fault.assertReported(t, search(fault))
	}
}
