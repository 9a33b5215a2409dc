//go:build integration || full

package integration_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// While Elasticsearch is unavailable, all roles become ready, and PostgreSQL serves text searches.
func TestStartWithoutElasticsearch(t *testing.T) {
	t.Parallel()
	s := harness.OnContainers(t, "CQRSFLOW_ELASTICSEARCH_URL=http://"+harness.FreeAddr(t))
	worker := s.Serve(t, "command,project")
	poll.Eventually(t, harness.Timeout, "the process is ready, and names the problem of its index", func() error {
		resp, err := harness.Request(t.Context(), http.MethodGet, worker.Ops+"/readyz", "")
		if err == nil && (resp.Status != http.StatusOK || !strings.Contains(string(resp.Body), "cannot be reached")) {
			return errors.New(resp.String())
		}

		return err
	})
	s.Serve(t, "api").AwaitReady(t)
	placed := s.Do(t, http.MethodPost, "/v1/orders/o-1/place", placeByAda, "Cqrs-Wait-For: sql, search")
	if placed.Status != 200 || !strings.Contains(string(placed.Body), `"behind":["search"]`) {
		t.Errorf("got %s, want status 200, and only the search index behind", placed)
	}

	found := s.Do(t, http.MethodGet, "/v1/orders?q=blue", "", "Cqrs-After: "+placed.Header.Get("Cqrs-Position"))
	if found.Status != 200 || !strings.Contains(string(found.Body), `"id":"o-1"`) {
		t.Errorf("the search returned %s, want status 200 and the order o-1", found)
	}
}
