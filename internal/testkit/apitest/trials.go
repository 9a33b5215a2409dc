package apitest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	"github.com/cqrsflow/cqrsflow/query"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// Trial is an aggregate type of another program. The owner of a trial is in it.
func Trial(t testing.TB) *aggregates.Type {
	t.Helper()
	return enginetest.Latest(t, "trial", &samplev1.Sample{}, (*samplev1.Sample).GetOwner)
}

// Listed is a fixture with policies, and with a list and queries of another program.
func Listed(t *testing.T) (*Fixture, *Rows) {
	t.Helper()
	typ, trials := Trial(t), &Rows{Owner: "ada"}
	l := ListOf(t, typ, listing.Options{
		List:   []string{"status", "number", "measured_at", "note"},
		Search: []string{},
	}, trials)
	trials.ByID["t-1"] = readstore.State{
		ID:           "t-1",
		Version:      7,
		JSON:         []byte(`{"status": "running"}`),
		Created:      Start,
		Updated:      Start.Add(time.Second),
		DeadLettered: true,
	}
	trials.Found = readstore.Found{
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
					Created:    Start,
					Updated:    Start,
					Highlights: map[string][]string{"note": {"on <em>fire</em>"}},
				},
			},
		},
	}
	words, err := policy.NewVocabulary(append(Types(t), typ), policy.ReadModel{Name: "daily_sales"},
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

	call := func(path string, relations ...string) queryserver.CustomQuery {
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
			Handle: func(_ context.Context, caller sqlviews.Caller, r *query.Request) (any, error) {
				switch r.Path["who"] {
				case "nobody":
					return nil, fmt.Errorf("who: %w", event.ErrNotFound)
				case "wrong":
					return nil, fmt.Errorf("%w: there is no such way of asking", event.ErrMalformed)
				case "broken":
					return nil, errors.New("secret")
				}

				scope := caller.Models[0].Scope
				return []string{r.Path["who"], scope.String(), r.Principal.ID, r.Params.Get("why")}, nil
			},
		}
	}
	f := New(t, func(c *Setup) {
		c.Authenticate, c.Access = ByName, set
		c.Aggregates = append(c.Aggregates, typ)
		c.Lists = []queryserver.List{l}
		c.CustomQueries = []queryserver.CustomQuery{
			call("/v1/busy/{who}", "owner"), call("/v1/busy"),
		}
		c.Progress["trials"], c.Progress["busy"] = &ReadModel{}, &ReadModel{}
		c.Models = []readstore.Model{trials.model, {Name: "busy"}}
	})
	return f, trials
}
