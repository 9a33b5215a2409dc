package pages_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// The menu agrees with the built-in policies for every role. A change to only one of them fails here.
func TestTheMenuIsWhatPoliciesPermit(t *testing.T) {
	words, err := policy.NewVocabulary([]*aggregates.Type{
		shoptest.Named("user"), shoptest.Named("experiment"),
		shoptest.Order,
	})
	if err != nil {
		t.Fatal(err)
	}

	set, err := policy.Parse(words, policy.Defaults())
	if err != nil {
		t.Fatal(err)
	}

	for _, role := range []string{"admin", "auditor", "clerk", "customer", "nobody"} {
		sees := func(query string) policy.Scope {
			return set.Scope(principal.Principal{Kind: principal.User, ID: "u-1", Roles: []string{role}}, query)
		}
		menu := menuOf(t, `"`+role+`"`)
		for part, want := range map[string]bool{
			"Experiments": sees("experiments.read").IsAll(),
			"Users":       sees("users.read").IsAll(),
			"Consumers":   sees("pipeline.read").IsAll(),
			"Jobs":        sees("pipeline.read").IsAll(),
			"Pipeline":    sees("pipeline.read").IsAll(),
		} {
			if slices.Contains(menu, part) != want {
				t.Errorf("%s: policies permit %s: %v, the menu is %s", role, part, want, strings.Join(menu, " "))
			}
		}
	}
}

// Behind a load balancer, any page can be the first one that a process serves.
func TestTheFirstPageOfAProcessHasTheListsInItsMenu(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/users"] = `{"items":[]}`
	expectPage(t, b.get("/console/users"), http.StatusOK, `href="/console/lists/order"`)
}
