package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

type fakePipeline struct {
	operator.Admin // nil, for the methods that these tests do not call
	requested      string
}

func (*fakePipeline) Status(context.Context) (*operator.PipelineStatus, error) {
	return &operator.PipelineStatus{
		Time: apitest.Start,
		Aggregates: []operator.AggregateFlow{
			{Aggregate: "order", Waiting: 7, LatestRefused: []operator.RefusedCommand{{Stream: "o1"}}},
			{Aggregate: "user", LatestRefused: []operator.RefusedCommand{{Stream: "ada"}}},
		},
		Consumers: []operator.ConsumerStatus{{
			Name:    "payments",
			Problem: "iban",
			Unknown: "db-1",
			Rebuild: &operator.Rebuild{Problem: "secret"},
		}, {
			Name:        "mails",
			FailingKeys: []operator.FailingKey{{Key: "smtp", Aggregate: "user"}, {Key: "dhl", Aggregate: "order"}},
		}},
	}, nil
}

func (*fakePipeline) ClearCache() {}

func (*fakePipeline) ListVersions(context.Context) (operator.VersionList, error) {
	version := operator.ProjectionVersion{State: operator.VersionBuilding, Problem: "secret"}
	return operator.VersionList{Items: []operator.ProjectionVersion{version}}, nil
}

func (*fakePipeline) Rebuild(_ context.Context, request operator.VersionRequest) (operator.VersionResult, error) {
	if request.Projection != "orders" {
		return operator.VersionResult{}, event.ErrNotFound
	}

	return operator.VersionResult{Version: 2}, nil
}

// Those who read everything see the pipeline. To repair it takes a permission of its own.
func TestPipeline(t *testing.T) {
	p := &fakePipeline{}
	set := apitest.Policies(t)
	f := apitest.New(t, func(c *apitest.Setup) {
		c.Authenticate = apitest.ByName
		c.Access = set
		c.Admin = p
		c.Monitor = p
	})
	for _, c := range []struct {
		who, method, path string
		status            int
		want              string
	}{
		{"a/auditor", http.MethodGet, "/v1/pipeline", 200, `"waiting":7`},
		{"a/clerk", http.MethodGet, "/v1/pipeline", 403, ""},
		{"a/auditor", http.MethodPost, "/v1/pipeline/orders/rebuild", 403, ""},
		{"a/admin", http.MethodPost, "/v1/pipeline/orders/rebuild", 200, `"version":2`},
		{"a/admin", http.MethodPost, "/v1/pipeline/nothing/rebuild", 404, ""},
		{"a/admin", http.MethodGet, "/v1/pipeline", 200, `"problem":"iban"`},
		{"a/auditor", http.MethodGet, "/v1/pipeline", 200, `"problem":"the subcommand`},
		{"a/auditor", http.MethodGet, "/v1/pipeline", 200, `"unknown":"the subcommand`},
		{"a/auditor", http.MethodGet, "/v1/pipeline", 200, `"total":0,"problem":"the subcommand`},
		{"a/admin", http.MethodGet, "/v1/pipeline", 200, `"total":0,"problem":"secret"`},
		{"a/auditor", http.MethodGet, "/v1/pipeline/versions", 200, `"problem":"the subcommand`},
		{"a/admin", http.MethodGet, "/v1/pipeline/versions", 200, `"problem":"secret"`},
		{"a/admin", http.MethodGet, "/v1/pipeline", 200, `"failingKeys":[{"key":"smtp"`},
		{"a/auditor", http.MethodGet, "/v1/pipeline", 200, `"failingKeys":[{"key":"dhl"`},
		{"a/auditor", http.MethodGet, "/v1/pipeline", 200, `"hiddenKeys":1`},
	} {
		if r := f.Do(c.method, c.path, "", "Authorization", "Bearer "+c.who).Want(c.status); !strings.Contains(r.Body,
			c.want) {
			t.Errorf("%s %s: %s", c.method, c.path, r.Body)
		}
	}

	for who, want := range map[string]string{"a/auditor": "o1", "a/admin": "o1 ada"} {
		var seen []string
		for _, a := range apitest.Decode[operator.PipelineStatus](t,
			f.Do(http.MethodGet, "/v1/pipeline", "", "Authorization", "Bearer "+who).Want(200).Body).Aggregates {
			for _, r := range a.LatestRefused {
				seen = append(seen, r.Stream)
			}
		}

		if got := strings.Join(seen, " "); got != want {
			t.Errorf("%s sees refused commands of %s, not %s", who, got, want)
		}
	}

	apitest.New(t).Do(http.MethodGet, "/v1/pipeline", "").Want(404)
}

func (f *fakePipeline) List(_ context.Context, request operator.ListRequest) (operator.ConsumerList, error) {
	f.requested = fmt.Sprintf("%s %s", request.Aggregate, request.Stream)
	return operator.ConsumerList{}, nil
}

// A stream that is named in the wrong way must not seem to wait nowhere.
func TestConsumersOfATenantsStreamInABoundary(t *testing.T) {
	p := &fakePipeline{}
	f := apitest.New(t, func(c *apitest.Setup) {
		bookings := *c.Aggregates[0]
		bookings.Name = "booking"
		bookings.Plural = "bookings"
		bookings.Boundary = "sales"
		bookings.Tenanted = true
		c.Aggregates = append(slices.Clip(c.Aggregates), &bookings)
		c.Admin = p
		c.Monitor = p
		c.Authenticate = func(r *http.Request) (context.Context, error) {
			caller := principal.Principal{Kind: principal.Service, ID: "cli"}
			if r.Header.Get("Authorization") != "" {
				caller.Kind = principal.User
			}

			return principal.NewContext(r.Context(), caller), nil
		}
	})

	const path = "/v1/pipeline/consumers?"
	for query, headers := range map[string][]string{
		"aggregate=booking&stream=acme/c1:b":       nil,
		"aggregate=booking&stream=c1:b":            {"Cqrs-Tenant", "acme"},
		"aggregate=sales&stream=acme/booking/c1:b": nil,
	} {
		p.requested = ""
		f.Do(http.MethodGet, path+query, "", headers...).Want(200)
		if want := "sales acme/booking/c1:b"; p.requested != want {
			t.Errorf("%s selects %q, want %q", query, p.requested, want)
		}
	}

	f.Do(http.MethodGet, path+"aggregate=booking&stream=c1:b", "").Want(400)
	f.Do(http.MethodGet, path+"aggregate=sales&stream=acme/c1:b", "").Want(400)
	f.Do(http.MethodGet, path+"aggregate=booking&stream=acme/c1:b", "", "Authorization", "Bearer user").Want(403)
}
