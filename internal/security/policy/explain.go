package policy

import (
	"fmt"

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

// ConsideredPolicy is a policy that covers the action.
type ConsideredPolicy struct {
	ID   string `json:"policy"`
	File string `json:"file"`
	Line int    `json:"line"`
	// Effect is "permit" or "forbid".
	Effect string `json:"effect"`
	// Applies reports whether the policy had its effect. If not, Why has the reason.
	Applies bool   `json:"applies"`
	Why     string `json:"why,omitempty"`
}

// ExplainCommand is like Command, but also explains the decision. It fails if the command is unknown, or if the
// attributes are not as declared.
func (s *Set) ExplainCommand(r *Request) (Explanation, error) {
	w, err := s.vocabulary.commandEvaluation(r, s.anonymous)
	if err != nil {
		return Explanation{}, err
	}

	return s.explain(w), nil
}

// ExplainQuery decides whether p may see rows of a query, their own or those of others, and explains the decision. It
// fails if the query is unknown.
func (s *Set) ExplainQuery(p principal.Principal, query string, own bool) (Explanation, error) {
	w, err := s.vocabulary.queryEvaluation(p, s.anonymous, query, own)
	if err != nil {
		return Explanation{}, err
	}

	return s.explain(w), nil
}

func (s *Set) explain(w *evaluation) Explanation {
	x := Explanation{Decision: s.decide(w)}
	for _, n := range s.policies {
		p := *(*ast.Policy)(n.policy.AST())
		if !matches(w, ast.Policy{Principal: ast.ScopeTypeAll{}, Action: p.Action, Resource: ast.ScopeTypeAll{}}) {
			continue
		}

		c := ConsideredPolicy{
			ID:     string(n.id),
			File:   n.policy.Position().Filename,
			Line:   n.policy.Position().Line,
			Effect: "permit",
		}
		if p.Effect == ast.EffectForbid {
			c.Effect = "forbid"
		}

		switch {
		case !matches(w, ast.Policy{Principal: p.Principal, Action: ast.ScopeTypeAll{}, Resource: ast.ScopeTypeAll{}}):
			c.Why = "the principal is not " + describeScope(p.Principal)
		case !matches(w, ast.Policy{Principal: ast.ScopeTypeAll{}, Action: ast.ScopeTypeAll{}, Resource: p.Resource}):
			c.Why = "the resource is not " + describeScope(p.Resource)
		case !matches(w, p):
			c.Why = "its conditions do not hold"
		default:
			c.Applies = true
		}

		x.Policies = append(x.Policies, c)
	}

	return x
}

// matches reports whether a part of a policy matches.
func matches(w *evaluation, part ast.Policy) bool {
	part.Effect = ast.EffectPermit
	p := cedar.NewPolicyFromAST((*publicast.Policy)(&part))
	d, _ := cedar.Authorize(cedar.PolicyMap{"part": p}, w, w.request)
	return d == cedar.Allow
}

// describeScope describes a scope so that it can follow "is not".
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
