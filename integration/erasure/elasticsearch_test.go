//go:build full

package erasure_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// findInElasticsearch searches all fields of all of the system's indexes. The documents have no source that could be
// read. The search does not refresh the indexes, so it gets the same results as any other client.
func (s *system) findInElasticsearch(t *testing.T, texts []string) (findings []finding) {
	versions := s.versionsByIndex(t)
	for _, index := range s.indexes(t) {
		for _, text := range texts {
			query := fmt.Sprintf(`{"query": {"query_string": {"query": "*%s*", "default_field": "*"}}}`, text)
			var result struct{ Count int }
			s.callElasticsearch(t, "/"+index+"/_count", query).Decode(t, &result)
			if result.Count > 0 {
				findings = append(findings, finding{text: text, location: index, place: versions[index].place()})
			}
		}
	}

	return findings
}

func (s *system) indexes(t *testing.T) (names []string) {
	var indexes map[string]any
	s.callElasticsearch(t, "/"+s.Prefix+"*/_alias", "").Decode(t, &indexes)
	for name := range indexes {
		names = append(names, name)
	}

	return names
}

// versionsByIndex returns the projection versions that have an index, by the name of that index.
func (s *system) versionsByIndex(t *testing.T) map[string]projectionVersion {
	conn := s.connect(t)
	versions := map[string]projectionVersion{}
	for _, version := range s.projectionVersions(t) {
		if !strings.HasSuffix(version.Projection, "_search") {
			continue
		}

		var suffix string
		sql := `SELECT suffix FROM ` + s.schemaOf(version) + `.documents`
		require.NoError(t, conn.QueryRow(t.Context(), sql).Scan(&suffix))
		versions[s.Prefix+"-"+version.Projection+"-"+suffix] = version
	}

	return versions
}

// awaitDeletionOfUnusedIndexes waits until the indexes of dropped versions are gone.
func (s *system) awaitDeletionOfUnusedIndexes(t *testing.T) {
	versions := s.versionsByIndex(t)
	poll.Eventually(t, harness.Timeout, "the unused indexes are deleted", func() error {
		if indexes := s.indexes(t); len(indexes) > len(versions) {
			return fmt.Errorf("got %v, want only those of %v", indexes, versions)
		}

		return nil
	})
}

func (s *system) callElasticsearch(t *testing.T, path, body string) harness.Response {
	resp, err := harness.Request(t.Context(), http.MethodGet, s.Servers.Elasticsearch+path, body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.Status, "%s: %s", path, resp)
	return resp
}
