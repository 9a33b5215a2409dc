//go:build full

package erasure_test

import (
	"bufio"
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// livePaths returns the live queries that show a guest's name.
func livePaths(g guest) []string {
	return []string{
		g.path(), g.path() + "/state", g.path() + "/state?version=1", g.bookingPath() + "/events",
		"/v1/guests", "/v1/guests?q=" + g.name,
	}
}

// findInLiveQueries searches the first results of new live queries.
func (s *system) findInLiveQueries(t *testing.T, texts []string) (findings []finding) {
	for _, g := range queriedGuests {
		for _, path := range livePaths(g) {
			query := s.openLiveQuery(t, g.tenant, path)
			findings = append(findings, findIn([]byte(query.next(t)), texts, path, place{})...)
			query.close()
		}
	}

	return findings
}

// watchLiveQueries opens live queries that show a guest's name. awaitGone waits until each has a result without it.
func (s *system) watchLiveQueries(t *testing.T, g guest) (awaitGone func(*testing.T)) {
	var queries []*liveQuery
	for _, path := range livePaths(g) {
		query := s.openLiveQuery(t, g.tenant, path)
		require.Contains(t, query.next(t), g.name, path)
		queries = append(queries, query)
	}

	return func(t *testing.T) {
		for _, query := range queries {
			for strings.Contains(query.next(t), g.name) {
				t.Logf("%s has sent the name again", query.path)
			}
		}
	}
}

// liveQuery is an open stream of server-sent events. It ends after harness.Timeout.
type liveQuery struct {
	path  string
	lines *bufio.Scanner
	close func()
}

func (s *system) openLiveQuery(t *testing.T, tenant, path string) *liveQuery {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	t.Cleanup(cancel)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.API+path, nil)
	require.NoError(t, err)
	request.Header.Set("Accept", "text/event-stream")
	request.Header.Set("Authorization", "Bearer "+harness.Token)
	request.Header.Set("Cqrs-Tenant", tenant)

	resp, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	closeBody := sync.OnceFunc(func() { _ = resp.Body.Close() })
	t.Cleanup(closeBody)
	require.Equal(t, http.StatusOK, resp.StatusCode, path)
	return &liveQuery{path: path, lines: bufio.NewScanner(resp.Body), close: closeBody}
}

// next waits for the next result.
func (q *liveQuery) next(t *testing.T) string {
	for q.lines.Scan() {
		require.NotEqual(t, "event: problem", q.lines.Text(), q.path)
		if result, isResult := strings.CutPrefix(q.lines.Text(), "data:"); isResult {
			return result
		}
	}

	t.Fatalf("the live query %s has ended with %v; want another result", q.path, q.lines.Err())
	return ""
}
