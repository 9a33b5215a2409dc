package policy

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
)

// parseForParcels parses policies for parcels, which have a customer, a driver, and the sets watchers and blocked.
// Depots have no relations, and the custom projection "tours" has a driver.
func parseForParcels(t *testing.T, text string) (*Set, error) {
	t.Helper()
	parcels := aggregate(t, "parcel", map[string]any{"status": ""})
	parcels.Commands = append(parcels.Commands,
		aggregates.Command{Type: "parcel.v1.Book"}, aggregates.Command{Type: "parcel.v1.Deliver"})
	parcels.Relations = []aggregates.Relation{
		{Name: "blocked", Many: true}, {Name: "customer"}, {Name: "driver"}, {Name: "watchers", Many: true},
	}
	words, err := NewVocabulary([]*aggregates.Type{parcels, aggregate(t, "depot", nil)},
		ReadModel{Name: "tours", Relations: []string{"driver"}})
	if err != nil {
		t.Fatal(err)
	}

	return Parse(words, []Source{{Name: "test.cedar", Text: []byte(text)}})
}

// policiesFor turns rules such as "permit when { … }" into policies for a constraint on the action.
func policiesFor(action string, rules ...string) string {
	var text strings.Builder
	for i, rule := range rules {
		effect, conditions, _ := strings.Cut(rule, " ")
		fmt.Fprintf(&text, "@id(\"p%d\") %s (principal, %s, resource) %s;\n", i, effect, action, conditions)
	}

	return text.String()
}

const (
	readParcels   = `action == Action::"parcels.read"`
	parcelCommand = `action == Action::"parcel.v1.Do"`
	isCustomer    = `resource.customer == principal`
	isDriver      = `resource.driver == principal`
	isWatcher     = `resource.watchers.contains(principal)`
	isBlocked     = `resource.blocked.contains(principal)`
)

func when(condition string) string { return " when { " + condition + " }" }

// parcelRequest returns a request of the user ada for a parcel with these members.
func parcelRequest(members aggregates.Members) *Request {
	return &Request{
		Principal: user("ada"),
		Command:   "parcel.v1.Do",
		Stream:    "p-1",
		Facts:     given(aggregates.Facts{Attributes: map[string]any{"status": ""}, Members: members}),
	}
}

func TestScopesOfRelations(t *testing.T) {
	for _, c := range []struct {
		want  string
		rules []string
	}{
		{"driver", []string{"permit" + when(isDriver)}},
		{"driver", []string{"permit" + when("principal == resource.driver")}},
		{"driver", []string{"permit" + when("principal is User && resource has driver && "+isDriver)}},
		{"driver", []string{"permit unless { resource.driver != principal }"}},
		{"watchers", []string{"permit" + when(isWatcher)}},
		{"watchers", []string{"permit" + when("principal in resource.watchers")}},
		{"driver or watchers", []string{"permit" + when(isDriver), "permit" + when(isWatcher)}},
		{"customer and driver", []string{"permit" + when(isCustomer+" && "+isDriver)}},
		{"driver", []string{"permit" + when(isDriver), "permit" + when(isDriver+" && "+isWatcher)}},
		{"watchers and not blocked", []string{"permit" + when(isWatcher), "forbid" + when(isBlocked)}},
		{"not blocked", []string{"permit", "forbid" + when(isBlocked)}},
		{"not customer", []string{"permit" + when("!("+isCustomer+")")}},
		{"all", []string{"permit", "permit" + when(isDriver)}},
		{"none", []string{"permit" + when(isDriver), "forbid"}},
		{"none", []string{"permit" + when(isDriver+` && principal in Role::"driver"`)}},
		{"not driver", []string{"permit", "forbid" + when(isDriver+" && 9223372036854775807 + 1 < 0")}}, // it fails
	} {
		t.Run(strings.Join(c.rules, "; "), func(t *testing.T) {
			set, err := parseForParcels(t, policiesFor(readParcels, c.rules...))
			if err != nil {
				t.Fatal(err)
			}

			if got := set.Scope(user("ada"), "parcels.read").String(); got != c.want {
				t.Errorf("got the scope %q, want %q", got, c.want)
			}
		})
	}
}

func TestScopesDependOnTheCallerAndTheQuery(t *testing.T) {
	set, err := parseForParcels(t, policiesFor(`action in Action::"read"`, "permit"+when(isDriver))+
		`@id("history") permit (principal, action == Action::"parcels.history", resource)`+when(isCustomer)+";")
	if err != nil {
		t.Fatal(err)
	}

	for range 2 { // the second round uses the cache
		for query, want := range map[string]string{
			"parcels.read":    "driver",
			"parcels.history": "customer",
			"tours.read":      "driver",
			"depots.read":     "none",
			"pipeline.read":   "none",
		} {
			if got := set.Scope(user("ada"), query).String(); got != want {
				t.Errorf("%s: got the scope %q, want %q", query, got, want)
			}
		}

		for _, id := range []string{"ada", "bea"} {
			if got := set.Scope(user(id), "parcels.read").User; got != id {
				t.Errorf("the scope of %s has the user %q", id, got)
			}
		}

		service := stranger
		service.ID = "ada"
		for name, scope := range map[string]Scope{
			"a service with the ID of a user": set.Scope(service, "parcels.read"),
			"anonymous":                       set.Scope(anonymous, "parcels.read"),
			"a user without an ID":            set.Scope(user(""), "parcels.read"),
			"a user with an invalid ID":       set.Scope(user("a'b"), "parcels.read"),
		} {
			if !scope.IsNone() {
				t.Errorf("%s has the scope %q, want none", name, scope)
			}
		}
	}
}

// For any policies and any row, the scope of a query agrees with Cedar's decision about a command to that stream.
func TestScopesAgreeWithCommands(t *testing.T) {
	tests := rapid.SampledFrom([]string{
		isCustomer, isDriver, isWatcher, isBlocked, "resource.driver != principal", "principal in resource.customer",
		"(resource has customer && " + isCustomer + ")", "principal is User",
	})
	forms := rapid.SampledFrom([]string{"%[1]s", "!(%[1]s)", "(%s && %s)", "(%s || %s)", "(if %s then %s else true)"})
	var condition func(r *rapid.T, depth int) string
	condition = func(r *rapid.T, depth int) string {
		if depth == 0 {
			return tests.Draw(r, "test")
		}

		return fmt.Sprintf(forms.Draw(r, "form"), condition(r, depth-1), condition(r, depth-1))
	}

	rapid.Check(t, func(r *rapid.T) {
		var rules []string
		for range rapid.IntRange(1, 4).Draw(r, "policies") {
			effect := rapid.SampledFrom([]string{"permit", "permit", "forbid"}).Draw(r, "effect")
			rules = append(rules, effect+when(condition(r, 2)))
		}

		set, err := parseForParcels(t,
			policiesFor(`action in [Action::"parcels.read", Action::"parcel.v1.Do"]`, rules...))
		if err != nil {
			r.Fatal(err)
		}

		scope := set.Scope(user("ada"), "parcels.read")
		one := [][]string{nil, {"ada"}, {"bea"}}
		several := [][]string{nil, {"bea", "ada"}, {"bea"}}
		for n := range 3 * 3 * 3 * 3 {
			members := aggregates.Members{
				"customer": one[n%3], "driver": one[n/3%3], "watchers": several[n/9%3], "blocked": several[n/27],
			}
			decision := set.Command(parcelRequest(members))
			if got := scope.Contains(members); got != decision.Allowed || decision.Err != nil {
				r.Fatalf("the scope %q contains %v: %v, but the decision is %+v", scope, members, got, decision)
			}
		}
	})
}

func TestPoliciesThatAScopeCannotExpressAreRejected(t *testing.T) {
	const onlyTheCaller = "can only test whether the caller is in the relation"
	for condition, want := range map[string]string{
		`resource.driver == User::"bea"`:                       "write resource.driver == principal",
		`resource.watchers.isEmpty()`:                          "write resource.watchers.contains(principal)",
		`resource.driver == resource.customer`:                 onlyTheCaller,
		`resource has driver`:                                  onlyTheCaller,
		`resource has driver && resource.driver != principal`:  onlyTheCaller,
		`resource has driver && ` + isCustomer:                 onlyTheCaller,
		`resource has customer && resource has driver && true`: onlyTheCaller,
		`resource.watchers.contains(resource.driver)`:          onlyTheCaller,
		`resource.watchers == [principal]`:                     onlyTheCaller,
		`resource.driver in Role::"admin"`:                     onlyTheCaller,
		`{row: resource}.row.driver == User::"bea"`:            onlyTheCaller,
		`resource.status == "lost"`:                            "status",
		`resource.drivre == principal`:                         "drivre",
		`resource.watchers == principal`:                       "not compatible",
		`resource.driver.contains(principal)`:                  "expected Set",
	} {
		t.Run(condition, func(t *testing.T) {
			_, err := parseForParcels(t, policiesFor(readParcels, "forbid"+when(condition)))
			if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want ErrConfig with %q", err, want)
			}
		})
	}

	for action, want := range map[string]string{
		`action == Action::"depots.read"`:                          `test.cedar:1: policy p0: the rows of depots.read`,
		`action == Action::"tours.read"`:                           `tours.read have no relation "customer"`,
		`action == Action::"depot.v1.Do"`:                          "customer",
		`action in [Action::"parcels.read", Action::"tours.read"]`: `the rows of tours.read have no relation`,
	} {
		t.Run(action, func(t *testing.T) {
			_, err := parseForParcels(t, policiesFor(action, "forbid"+when(isCustomer)))
			if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want ErrConfig with %q", err, want)
			}
		})
	}
}

// Policies for commands may ask anything about relations.
func TestRelationsInCommands(t *testing.T) {
	type members = aggregates.Members
	for _, c := range []struct {
		condition         string
		members, assigned members
		want              bool
	}{
		{condition: isDriver, members: members{"driver": {"ada"}}, want: true},
		{condition: isDriver, members: members{"driver": {"bea"}}},
		{condition: isDriver},
		{condition: "resource.driver != principal", want: true},
		{condition: "resource has driver"},
		{condition: "!(resource has driver)", want: true},
		{condition: "!(resource has driver)", members: members{"driver": {"bea"}}},
		{condition: "resource has driver", members: members{"driver": {"not a valid ID"}}, want: true},
		{condition: "resource.driver == resource.customer"},
		{condition: "resource.watchers.isEmpty()", want: true},
		{condition: `resource.watchers.contains(resource.driver) && resource.status like "*"`},
		{condition: "context has driver && context.driver == principal"},
		{condition: "context has driver && context.driver == principal", assigned: members{"driver": nil}},
		{"context has driver && context.driver == principal", nil, members{"driver": {"ada"}}, true},
		{"context has watchers && context.watchers.contains(principal)", nil, members{"watchers": {"ada"}}, true},
	} {
		t.Run(fmt.Sprint(c.condition, c.members, c.assigned), func(t *testing.T) {
			set, err := parseForParcels(t, policiesFor(parcelCommand, "permit"+when(c.condition)))
			if err != nil {
				t.Fatal(err)
			}

			request := parcelRequest(c.members)
			setAssigned(request, c.assigned)
			if got := set.Command(request); got.Allowed != c.want || got.Err != nil {
				t.Errorf("got %+v, want Allowed to be %v, and no error", got, c.want)
			}
		})
	}
}

func TestThePoliciesOfTheGuide(t *testing.T) {
	guide := docpage.Read(t, "../../../docs/guides/policies.md#relations")
	_, text, _ := strings.Cut(guide, "```cedar")
	text, _, _ = strings.Cut(text, "```")
	set, err := parseForParcels(t, text)
	if err != nil {
		t.Fatal(err)
	}

	for query, want := range map[string]string{
		"parcels.read":    "driver or watchers or customer",
		"parcels.history": "customer",
	} {
		if got := set.Scope(user("ada"), query).String(); got != want {
			t.Errorf("%s: got the scope %q, want %q", query, got, want)
		}
	}

	book := parcelRequest(nil)
	book.Command = "parcel.v1.Book"
	setAssigned(book, aggregates.Members{"customer": {"ada"}})
	if got := set.Command(book); !got.Allowed {
		t.Errorf("got %+v, want ada to be allowed to book for herself", got)
	}
}

func TestDenialsNameThePolicyThatForbids(t *testing.T) {
	set, err := parseForParcels(t, "\n"+policiesFor(readParcels, "permit"+when(isDriver), "forbid"+when(isDriver)))
	if err != nil {
		t.Fatal(err)
	}

	if got := set.DeniedBy(user("ada"), "parcels.read"); got != "p1" {
		t.Errorf("denied by %q, want p1", got)
	}

	got, err := set.ExplainQuery(user("ada"), "parcels.read")
	if err != nil || got.Policy != "p1" || got.Policies[1].Line != 3 || got.Policies[1].File != "test.cedar" {
		t.Errorf("got %+v, %v; want a denial by p1 at test.cedar:3", got, err)
	}
}

func TestRelationNamesMustBeUnambiguous(t *testing.T) {
	withRelation := func(name string, attributes map[string]any, many bool) *aggregates.Type {
		typ := aggregate(t, name, attributes)
		typ.Relations = []aggregates.Relation{{Name: "driver", Many: many}}
		return typ
	}

	for want, types := range map[string][]*aggregates.Type{
		`both an attribute and a relation "driver"`: {withRelation("parcel", map[string]any{"driver": ""}, false)},
		"the aggregates parcel and van both have": {
			withRelation("parcel", nil, false), withRelation("van", nil, true),
		},
		"declare it with decider.Relation": {aggregate(t, "parcel", map[string]any{"owner": ""})},
	} {
		t.Run(want, func(t *testing.T) {
			_, err := NewVocabulary(types)
			if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want ErrConfig with %q", err, want)
			}
		})
	}
}

func TestTheIDAloneDecidesOnlyWithoutOtherRelations(t *testing.T) {
	typ := &aggregates.Type{Relations: []aggregates.Relation{
		{Name: "blocked", Many: true},
		{Name: "owner", ByID: true, Users: func(id event.StreamID, _ any) []string { return []string{string(id)} }},
	}}
	for _, c := range []struct {
		term Term
		id   event.StreamID
		want bool
	}{
		{Term{}, "bea", true},
		{Term{In: []string{"owner"}}, "ada", true},
		{Term{In: []string{"owner"}}, "bea", false},
		{Term{NotIn: []string{"blocked"}}, "ada", false},
		{Term{In: []string{"owner"}, NotIn: []string{"blocked"}}, "ada", false},
	} {
		scope := Scope{User: "ada", Terms: []Term{c.term}}
		if got := scope.ContainsInEveryState(typ, c.id); got != c.want {
			t.Errorf("%q contains %s in every state: got %v, want %v", scope, c.id, got, c.want)
		}
	}
}
