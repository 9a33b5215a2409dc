package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// This file decides which rows a query may return. About a row, a policy may only ask whether the principal is in a
// relation; Parse rejects other questions. Two rows therefore get the same decision if the principal is in the same
// relations of both. So the policies are evaluated once for each combination of relations, and the resulting Scope is
// exact, whatever the policies forbid, negate or combine (ADR 15).

// Scope returns which rows of a query's read model p may see. The query is "<read model>.read" or "<read
// model>.history". The scope of an unknown query contains no rows.
func (s *Set) Scope(p principal.Principal, query string) Scope {
	return s.applyingTo(p).PublicScope(p, query)
}

// PublicScope is Scope for a list or a custom query that is declared public. A policy for any principal then also
// covers anonymous callers.
func (s *Set) PublicScope(p principal.Principal, query string) Scope {
	key := newCacheKey(p, query)
	scope, cached := s.scopes.Get(key)
	if !cached {
		scope = s.evaluateScope(p, query)
		s.scopes.Add(key, scope)
	}

	return scope
}

// evaluateScope implements PublicScope without the cache.
func (s *Set) evaluateScope(p principal.Principal, query string) Scope {
	relations, decisions := s.decideCombinations(p, query)
	permitted := make([]bool, len(decisions))
	for c, decision := range decisions {
		permitted[c] = decision.Allowed
	}

	scope := Scope{Terms: termsOf(relations, permitted)}
	if !scope.IsPartial() {
		return scope
	}

	// Lists store only valid IDs, so they could not tell whether a user with another ID is in a relation.
	if event.CheckStreamID(p.ID) != nil {
		return Scope{}
	}

	scope.User = p.ID
	return scope
}

// decideCombinations returns the relations that matter for a query, and the decision for each combination of them. Only
// users can be in relations.
func (s *Set) decideCombinations(p principal.Principal, query string) (relations []string, decisions []Decision) {
	if p.Kind == principal.User {
		relations = s.tested[query]
	}

	decisions = make([]Decision, 1<<len(relations))
	for c := range combination(len(decisions)) {
		eval, err := s.vocabulary.queryEvaluation(p, s.anonymous, query, c.of(relations))
		if err != nil {
			decisions[c] = Decision{Policy: DefaultDeny, Err: err}
			continue
		}

		decisions[c] = s.decide(eval)
	}

	return relations, decisions
}

// DeniedBy returns, for the audit log, the ID of a policy that forbids p to see rows of a query's read model. If there
// is none, it returns DefaultDeny.
func (s *Set) DeniedBy(p principal.Principal, query string) string {
	_, decisions := s.decideCombinations(p, query)
	if i := slices.IndexFunc(decisions, Decision.IsForbidden); i >= 0 {
		return decisions[i].Policy
	}

	return DefaultDeny
}

// IsForbidden reports whether a policy has denied the request, as opposed to no policy permitting it.
func (d Decision) IsForbidden() bool { return !d.Allowed && d.Policy != DefaultDeny }

// addTestedRelations records which relations a policy tests for which queries. It fails if the decision about a row
// could depend on more than the relations that the principal is in.
func (s *Set) addTestedRelations(policy *ast.Policy) error {
	queries := s.vocabulary.queriesOf(policy)
	if len(queries) == 0 {
		return nil
	}

	finder := relationFinder{vocabulary: s.vocabulary}
	for _, condition := range policy.Conditions {
		finder.inspect(condition.Body)
	}

	if finder.err != nil {
		return finder.err
	}

	for _, relation := range finder.tested {
		if err := s.addTestedRelation(policy, queries, relation); err != nil {
			return err
		}
	}

	return nil
}

// addTestedRelation records that a policy tests a relation for some queries. Each query that the policy names must have
// the relation, because a forbid policy would otherwise have no effect on it. In a group of actions, one query is
// enough, and nobody is in the relation for the others.
func (s *Set) addTestedRelation(policy *ast.Policy, queries []string, relation string) error {
	var lacking []string
	for _, query := range queries {
		if !slices.Contains(s.vocabulary.queries[query].Relations, relation) {
			lacking = append(lacking, query)
		} else if !slices.Contains(s.tested[query], relation) {
			s.tested[query] = append(s.tested[query], relation)
		}
	}

	if len(lacking) < len(queries) {
		lacking = slices.DeleteFunc(lacking, func(query string) bool { return !namesAction(policy, query) })
	}
	if len(lacking) > 0 {
		return fmt.Errorf("the rows of %s have no relation %q; an aggregate declares it with decider.Relation, "+
			"and a projection in its Relations", strings.Join(lacking, ", "), relation)
	}

	return nil
}

// namesAction reports whether a policy has a list of actions, and the list contains the action itself.
func namesAction(policy *ast.Policy, action string) bool {
	list, _ := policy.Action.(ast.ScopeTypeInSet)
	return slices.Contains(list.Entities, uid(typeAction, action))
}

// queriesOf returns the queries that match a policy's constraints on the action and the resource.
func (v *Vocabulary) queriesOf(policy *ast.Policy) []string {
	constraints := ast.Policy{Principal: ast.ScopeTypeAll{}, Action: policy.Action, Resource: policy.Resource}
	return slices.DeleteFunc(v.Queries(), func(query string) bool {
		eval, err := v.queryEvaluation(principal.Principal{}, nil, query, nil)
		return err != nil || !matches(eval, constraints)
	})
}

// relationFinder finds the uses of relations in the conditions of a policy for queries.
type relationFinder struct {
	vocabulary *Vocabulary
	// tested contains the relations for which the conditions test whether the principal is in them.
	tested []string
	// err describes a use of another kind.
	err error
}

func (f *relationFinder) inspect(node ast.IsNode) { ast.Inspect(ast.NewNode(node), f.visit) }

// visit examines a node, and reports whether its children must be examined, too.
func (f *relationFinder) visit(node ast.IsNode) bool {
	switch node := node.(type) {
	case ast.NodeTypeEquals, ast.NodeTypeIn, ast.NodeTypeContains:
		return !f.addTest(node)
	case ast.NodeTypeNotEquals:
		return !f.addTest(ast.NodeTypeEquals(node))
	case ast.NodeTypeAnd:
		return !f.addGuardedTest(node)
	case ast.NodeTypeAccess:
		f.checkAttribute(node.StrOpNode)
	case ast.NodeTypeHas:
		f.checkAttribute(node.StrOpNode)
	}

	return true
}

// addTest reports whether a node tests that the principal is in a relation. If so, it records the relation.
func (f *relationFinder) addTest(node ast.IsNode) bool {
	relation := f.relationTestedBy(node)
	if relation != "" {
		f.tested = append(f.tested, relation)
	}

	return relation != ""
}

// addGuardedTest is addTest for "resource has driver && resource.driver == principal", which may follow other
// conditions. Alone, "has" would depend on other users. Here it changes nothing.
func (f *relationFinder) addGuardedTest(and ast.NodeTypeAnd) bool {
	var before ast.IsNode
	guard := and.Left
	if chain, isChain := guard.(ast.NodeTypeAnd); isChain {
		before = chain.Left
		guard = chain.Right
	}

	has, isHas := guard.(ast.NodeTypeHas)
	if !isHas || !isVariable(has.Arg, "resource") || string(has.Value) != f.relationTestedBy(and.Right) {
		return false
	}

	f.inspect(before)
	return f.addTest(and.Right)
}

// relationTestedBy returns the name of a relation if the node is true exactly when the principal is in that relation.
// Otherwise it returns "".
func (f *relationFinder) relationTestedBy(node ast.IsNode) string {
	var user, users ast.IsNode
	switch node := node.(type) {
	case ast.NodeTypeIn:
		user, users = node.Left, node.Right
	case ast.NodeTypeContains:
		user, users = node.Right, node.Left
	case ast.NodeTypeEquals:
		user, users = node.Left, node.Right
		if !isVariable(user, "principal") {
			user, users = users, user
		}
	}

	access, isAccess := users.(ast.NodeTypeAccess)
	if !isAccess || !isVariable(user, "principal") || !isVariable(access.Arg, "resource") {
		return ""
	}
	if _, isRelation := f.vocabulary.relations[string(access.Value)]; !isRelation {
		return ""
	}

	return string(access.Value)
}

// checkAttribute records an error if an attribute is a relation. It is called for the uses that are not tests.
func (f *relationFinder) checkAttribute(attribute ast.StrOpNode) {
	name := string(attribute.Value)
	if isVariable(attribute.Arg, "context") || readsCommand(attribute.Arg) { // the context of a query is empty
		return
	}

	many, isRelation := f.vocabulary.relations[name]
	if !isRelation {
		return
	}

	test := "resource." + name + " == principal"
	if many {
		test = "resource." + name + ".contains(principal)"
	}

	f.err = fmt.Errorf("it applies to queries, which can only test whether the caller is in the relation %q: "+
		"write %s, or restrict the policy to commands", name, test)
}

// isVariable reports whether a node is one of Cedar's variables, such as "principal".
func isVariable(node ast.IsNode, name string) bool {
	variable, ok := node.(ast.NodeTypeVariable)
	return ok && string(variable.Name) == name
}
