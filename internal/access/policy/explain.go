package policy

import (
	"fmt"
	"slices"

	"github.com/cedar-policy/cedar-go"
	publicast "github.com/cedar-policy/cedar-go/ast"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// Explanation is a decision with the policies that were considered for it.
type Explanation struct {
	Decision
	Policies []ConsideredPolicy
}

// ConsideredPolicy is a policy whose scope includes the action of the request.
type ConsideredPolicy struct {
	ID   string `json:"policy"`
	File string `json:"file"`
	Line int    `json:"line"`
	// Effect is "permit" or "forbid".
	Effect string `json:"effect"`
	// Applies reports whether the policy matches the request. If it does not, Why contains the reason.
	Applies bool   `json:"applies"`
	Why     string `json:"why,omitempty"`
}

// ExplainCommand is like Command, but also explains the decision. It fails if the command is unknown, if the
// attributes are not as declared, or with ErrNoBody.
func (s *Set) ExplainCommand(r *Request) (Explanation, error) {
	fields := s.applyingTo(r.Principal).fieldsFor(r)
	if _, err := fields.read(r.Body); err != nil && r.Body != nil {
		return Explanation{Decision: Decision{Policy: DefaultDeny, Err: err}}, nil
	}

	eval, err := s.vocabulary.commandEvaluation(r, fields, s.anonymous)
	if err != nil {
		return Explanation{}, err
	}

	return s.explain(r.Principal, eval), nil
}

// ExplainQuery explains the decision about one row of a query: a row that p may see or, if there is none, a row that a
// policy forbids. It fails if the query is unknown.
func (s *Set) ExplainQuery(p principal.Principal, query string) (Explanation, error) {
	relations, decisions := s.applyingTo(p).decideCombinations(p, query)
	row := slices.IndexFunc(decisions, func(d Decision) bool { return d.Allowed })
	if row < 0 {
		row = max(0, slices.IndexFunc(decisions, Decision.IsForbidden))
	}

	eval, err := s.vocabulary.queryEvaluation(p, s.anonymous, query, combination(row).of(relations))
	if err != nil {
		return Explanation{}, err
	}

	return s.explain(p, eval), nil
}

// explain decides a request, and lists each policy for the request's action with the reason why it does or does not
// apply.
func (s *Set) explain(p principal.Principal, eval *evaluation) Explanation {
	applying := s.applyingTo(p)
	explanation := Explanation{Decision: applying.decide(eval)}
	matchAll := ast.ScopeTypeAll{}
	for _, named := range s.policies {
		policy := *(*ast.Policy)(named.policy.AST())
		if !matches(eval, ast.Policy{Principal: matchAll, Action: policy.Action, Resource: matchAll}) {
			continue
		}

		considered := ConsideredPolicy{
			ID:     string(named.id),
			File:   named.policy.Position().Filename,
			Line:   named.policy.Position().Line,
			Effect: "permit",
		}
		if policy.Effect == ast.EffectForbid {
			considered.Effect = "forbid"
		}

		// Test the principal, the resource and the conditions one by one, to find the part that does not match.
		switch {
		case !matches(eval, ast.Policy{Principal: policy.Principal, Action: matchAll, Resource: matchAll}):
			considered.Why = "the principal is not " + describeScope(policy.Principal)
		case !matches(eval, ast.Policy{Principal: matchAll, Action: matchAll, Resource: policy.Resource}):
			considered.Why = "the resource is not " + describeScope(policy.Resource)
		case !slices.ContainsFunc(applying.policies, func(other namedPolicy) bool { return other.id == named.id }):
			considered.Why = "it does not name Anonymous, so it covers anonymous callers only in public queries"
		case !matches(eval, policy):
			considered.Why = "its conditions do not hold"
		default:
			considered.Applies = true
		}

		explanation.Policies = append(explanation.Policies, considered)
	}

	return explanation
}

// matches reports whether a policy, or a part of one, matches the request. It ignores the policy's effect.
func matches(eval *evaluation, part ast.Policy) bool {
	part.Effect = ast.EffectPermit
	p := cedar.NewPolicyFromAST((*publicast.Policy)(&part))
	decision, _ := cedar.Authorize(cedar.PolicyMap{"part": p}, eval, eval.request)
	return decision == cedar.Allow
}

// describeScope describes a policy's constraint on the principal or the resource, so that it can follow "is not".
func describeScope(s ast.IsScopeNode) string {
	switch x := s.(type) {
	case ast.ScopeTypeEq:
		return x.Entity.String()
	case ast.ScopeTypeIn:
		return "in " + x.Entity.String()
	case ast.ScopeTypeIs:
		return "a " + string(x.Type)
	case ast.ScopeTypeIsIn:
		return fmt.Sprintf("a %s in %s", x.Type, x.Entity)
	}

	return "anything"
}
