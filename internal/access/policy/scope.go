package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// Scope is the set of a read model's rows that a principal may see. A row is in the scope if it matches at least one of
// the terms. The zero value contains no rows. Scopes are cached and shared, so nothing may modify their slices.
type Scope struct {
	// User is the ID of the user whose relations the terms test. It is a valid ID if the scope is partial, and empty
	// otherwise.
	User  string
	Terms []Term
}

// Term matches the rows for which the user is in all relations of In, and in no relation of NotIn. The zero value
// matches all rows.
type Term struct{ In, NotIn []string }

// All returns the scope that contains all rows.
func All() Scope { return Scope{Terms: []Term{{}}} }

// Related returns the scope of the rows for which a user is in at least one of the relations.
func Related(user string, relations ...string) Scope {
	scope := Scope{User: user}
	for _, relation := range relations {
		scope.Terms = append(scope.Terms, Term{In: []string{relation}})
	}

	return scope
}

// IsAll reports whether the scope contains all rows.
func (s Scope) IsAll() bool {
	return slices.ContainsFunc(s.Terms, func(t Term) bool { return len(t.In) == 0 && len(t.NotIn) == 0 })
}

// IsNone reports whether the scope contains no rows.
func (s Scope) IsNone() bool { return len(s.Terms) == 0 }

// IsPartial reports whether the relations of a row decide if the scope contains the row.
func (s Scope) IsPartial() bool { return !s.IsAll() && !s.IsNone() }

// Relations returns the sorted names of the relations that the terms test.
func (s Scope) Relations() (names []string) {
	for _, term := range s.Terms {
		names = slices.Concat(names, term.In, term.NotIn)
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// Contains reports whether the scope contains a row that has these members.
func (s Scope) Contains(members aggregates.Members) bool {
	isIn := func(relation string) bool { return slices.Contains(members[relation], s.User) }
	isNotIn := func(relation string) bool { return !isIn(relation) }
	return slices.ContainsFunc(s.Terms, func(t Term) bool {
		return !slices.ContainsFunc(t.In, isNotIn) && !slices.ContainsFunc(t.NotIn, isIn)
	})
}

// ContainsStream reports whether the scope contains a stream that has the given state. If the function of a relation
// panics, ContainsStream returns false and an error.
func (s Scope) ContainsStream(typ *aggregates.Type, id event.StreamID, state any) (contains bool, err error) {
	if !s.IsPartial() {
		return s.IsAll(), nil
	}

	return usercode.CatchResult(func() (bool, error) { return s.Contains(typ.MembersOf(id, state)), nil })
}

// ContainsInEveryState reports whether the ID of a stream is enough to know that the scope contains the stream. The
// state need not be loaded then.
func (s Scope) ContainsInEveryState(typ *aggregates.Type, id event.StreamID) bool {
	members := aggregates.Members{}
	for _, relation := range typ.Relations {
		if relation.ByID {
			members[relation.Name] = relation.Users(id, nil)
		}
	}

	dependsOnID := func(relation string) bool { return members[relation] != nil }
	return s.Narrow(dependsOnID).Contains(members)
}

// Narrow returns the scope without the terms that need a relation that the caller cannot test. The result never
// contains a row that s does not contain.
func (s Scope) Narrow(canTest func(relation string) bool) Scope {
	cannotTest := func(relation string) bool { return !canTest(relation) }
	s.Terms = slices.DeleteFunc(slices.Clone(s.Terms), func(t Term) bool {
		return slices.ContainsFunc(t.In, cannotTest) || slices.ContainsFunc(t.NotIn, cannotTest)
	})
	return s
}

// SQL returns the scope as an SQL condition. The function isIn returns the condition that the user is in a relation. If
// that condition is NULL, the user is not in the relation.
func (s Scope) SQL(isIn func(relation string) string) string {
	if !s.IsPartial() {
		return fmt.Sprint(s.IsAll())
	}

	alternatives := make([]string, len(s.Terms))
	for i, term := range s.Terms {
		var conditions []string
		for _, relation := range term.In {
			conditions = append(conditions, "("+isIn(relation)+")")
		}

		for _, relation := range term.NotIn {
			conditions = append(conditions, "("+isIn(relation)+") IS NOT TRUE")
		}

		alternatives[i] = strings.Join(conditions, " AND ")
	}

	return "(" + strings.Join(alternatives, " OR ") + ")"
}

// String returns "all", "none", or a condition such as "customer or driver and not blocked".
func (s Scope) String() string {
	switch {
	case s.IsAll():
		return "all"
	case s.IsNone():
		return "none"
	}

	alternatives := make([]string, len(s.Terms))
	for i, term := range s.Terms {
		conditions := slices.Clone(term.In)
		for _, relation := range term.NotIn {
			conditions = append(conditions, "not "+relation)
		}

		alternatives[i] = strings.Join(conditions, " and ")
	}

	return strings.Join(alternatives, " or ")
}

// combination is a set of relations that a user is in. Bit i stands for the relation at index i of a list.
type combination int

// of returns the names of the combination's relations.
func (c combination) of(relations []string) (names []string) {
	for i, name := range relations {
		if c&(1<<i) != 0 {
			names = append(names, name)
		}
	}

	return names
}

// termsOf converts a truth table to terms that match exactly the permitted combinations of the relations. permitted has
// an element for each combination. No term has a needless condition, so that a policy for one relation results in one
// condition, which an index can serve.
func termsOf(relations []string, permitted []bool) []Term {
	// agreeing returns the combinations that equal c in the tested relations.
	agreeing := func(c, tested combination) (all []combination) {
		for other := range combination(len(permitted)) {
			if other&tested == c&tested {
				all = append(all, other)
			}
		}

		return all
	}
	isDenied := func(c combination) bool { return !permitted[c] }

	var terms []Term
	covered := make([]bool, len(permitted))
	for c := range combination(len(permitted)) {
		if !permitted[c] || covered[c] {
			continue
		}

		// Begin with a term that tests all relations. Drop each test without which the term still denies enough.
		tested := combination(len(permitted) - 1)
		for i := range relations {
			if fewer := tested &^ (1 << i); !slices.ContainsFunc(agreeing(c, fewer), isDenied) {
				tested = fewer
			}
		}

		terms = append(terms, Term{In: (tested & c).of(relations), NotIn: (tested &^ c).of(relations)})
		for _, other := range agreeing(c, tested) {
			covered[other] = true
		}
	}

	return terms
}
