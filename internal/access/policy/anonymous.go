package policy

import (
	"slices"

	"github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// In Cedar, `permit (principal, …)` applies to every principal, but its author usually means everybody who is logged
// in. So it covers anonymous callers only in the queries that the application declares public (Set.PublicScope).

// applyingTo returns the policies that decide about p outside of public queries.
func (s *Set) applyingTo(p principal.Principal) *Set {
	if p.Kind == principal.Anonymous && s.forAnonymous != nil {
		return s.forAnonymous
	}

	return s
}

// withoutImplicitPermits returns a copy of the set without the permit policies that name neither Anonymous nor an
// anonymous role.
func (s *Set) withoutImplicitPermits() (*Set, error) {
	implicit := map[cedar.PolicyID]bool{}
	for _, named := range s.policies {
		isExplicit, err := considersAnonymous(named.policy, s.anonymous)
		if err != nil {
			return nil, err
		}

		implicit[named.id] = named.policy.Effect() == cedar.Permit && !isExplicit
	}

	isImplicit := func(named namedPolicy) bool { return implicit[named.id] }
	clone := *s
	clone.forAnonymous = nil
	clone.policies = slices.DeleteFunc(slices.Clone(s.policies), isImplicit)
	clone.possible = slices.DeleteFunc(slices.Clone(s.possible), isImplicit)
	clone.stateful = slices.DeleteFunc(slices.Clone(s.stateful), isImplicit)
	clone.scopes = newCache[Scope]()
	clone.decisions = newCache[statelessDecision]()
	return &clone, nil
}

// considersAnonymous reports whether a policy restricts its principal, or has a condition that names the type Anonymous
// or one of the anonymous roles.
func considersAnonymous(policy *cedar.Policy, roles []string) (considers bool, err error) {
	if _, isUnrestricted := policy.AST().Principal.(ast.ScopeTypeAll); !isUnrestricted {
		return true, nil
	}

	_, err = rewrite(policy, func(e expression) expression {
		id, _ := e["id"].(string)
		isAnonymousRole := e["type"] == typeRole && slices.Contains(roles, id)
		considers = considers || isAnonymousRole || e["type"] == typeAnonymous || e["entity_type"] == typeAnonymous
		return e
	})
	return considers, err
}
