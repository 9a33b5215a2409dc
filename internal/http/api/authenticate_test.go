package api_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/app/apiserver"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

func TestEveryOperationNeedsAToken(t *testing.T) {
	f := apitest.Guarded(t)
	for _, rt := range endpointsOf(f) {
		path := strings.NewReplacer("{aggregates}", "orders", "{id}", "o1", "{command}", "pay", "{commandId}", "c-1").
			Replace(rt.Path)
		r := f.Do(rt.Method, path, "")
		if rt.Permission == api.Public {
			if r.Status == 401 {
				t.Errorf("%s requires a token", path)
			}

			continue
		}

		if p := r.Want(401).Problem(); p.Code != "unauthenticated" || r.Header.Get("WWW-Authenticate") == "" {
			t.Errorf("%s: %s", path, r.Body)
		}

		if p := f.As("down", rt.Method, path, "").Want(503).Problem(); p.Code != "unavailable" ||
			strings.Contains(p.Detail, "10.0.0.7") {
			t.Errorf("%s: %+v", path, p)
		}
	}

	if len(f.Processor.Published()) > 0 {
		t.Errorf("published without a token: %v", f.Processor.Published())
	}
	if strings.Count(f.Log.String(), "msg=denied") == 0 {
		t.Error("the log has no denials")
	}
}

// endpointsOf returns the endpoints that a fixture serves. It has no API for operators, which
// TestEveryVerbIsProtectedOnBothPorts covers.
func endpointsOf(f *apitest.Fixture) []api.Endpoint {
	all := slices.DeleteFunc(apiserver.Endpoints(), func(e api.Endpoint) bool {
		return strings.HasPrefix(e.Path, operatorapi.Prefix)
	})
	for _, list := range f.Config.Reads.Lists() {
		page, row := queryserver.ListEndpoints(list.List)
		all = append(all, page, row)
	}

	for _, custom := range f.Config.Reads.CustomQueries() {
		all = append(all, queryserver.QueryEndpoint(custom.Query))
	}

	return all
}
