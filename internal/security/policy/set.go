package policy

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go"
	publicast "github.com/cedar-policy/cedar-go/ast"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// DefaultDeny is the policy that a denial names if no policy permits the request. This is Cedar's own rule.
const DefaultDeny = "default-deny"

// Set is a checked set of policies. It is immutable, and safe for concurrent use.
type Set struct {
	vocabulary *Vocabulary
	policies   []namedPolicy
	// possible has the permitting policies without their conditions, and for any resource.
	possible []namedPolicy
	// anonymous has the roles of principals who have not signed.
	anonymous []string
	// permitsAnonymous is computed once, because every request without credentials needs it.
	permitsAnonymous bool
}

type namedPolicy struct {
	id     cedar.PolicyID
	policy *cedar.Policy
}

// Possible decides whether there can be a stream and a state on which p may do a command. It is a cheap check before
// publishing: if it allows a command, Command may still deny it.
func (s *Set) Possible(p principal.Principal, command string) Decision {
	aggregate, ok := s.vocabulary.commands[command]
	if !ok {
		return Decision{
			Policy: DefaultDeny,
			Err:    fmt.Errorf("%w: there is no command %q", event.ErrUnknownType, command),
		}
	}

	w := s.vocabulary.newEvaluation(p, s.anonymous, command, cedar.Entity{
		UID: uid(s.vocabulary.resources[aggregate].typ, ""),
	}, nil)
	return (&Set{policies: s.possible}).decide(w)
}

// withoutConditions returns the policy with which Possible replaces p; nil if p forbids.
func withoutConditions(p *cedar.Policy) *cedar.Policy {
	of := (*ast.Policy)(p.AST())
	if of.Effect != ast.EffectPermit {
		return nil
	}

	return cedar.NewPolicyFromAST((*publicast.Policy)(&ast.Policy{
		Effect:    of.Effect,
		Principal: of.Principal,
		Action:    of.Action,
		Resource:  ast.ScopeTypeAll{},
	}))
}

// All returns the policies in the order of their files, so that decisions always name the same one. Cedar calls it.
func (s *Set) All() iter.Seq2[cedar.PolicyID, *cedar.Policy] {
	return func(yield func(cedar.PolicyID, *cedar.Policy) bool) {
		for _, n := range s.policies {
			if !yield(n.id, n.policy) {
				return
			}
		}
	}
}

// Len returns the number of policies.
func (s *Set) Len() int { return len(s.policies) }

// Decision reports whether something is permitted, and why. The zero value denies.
type Decision struct {
	Allowed bool
	// Policy is the first policy that permits or forbids it, or DefaultDeny if none permits it.
	Policy string
	// Err is set if one or all of the policies could not be evaluated. The request is then denied. It wraps a category
	// of event.
	Err error
}

// Command decides about a command.
func (s *Set) Command(r *Request) Decision {
	w, err := s.vocabulary.commandEvaluation(r, s.anonymous)
	if err != nil {
		return Decision{Policy: DefaultDeny, Err: err}
	}

	return s.decide(w)
}

func (s *Set) decide(w *evaluation) Decision {
	decision, why := cedar.Authorize(s, w, w.request)
	switch {
	case len(why.Errors) > 0:
		// Cedar ignores such a policy. If it forbids, the request could then be permitted.
		e := why.Errors[0]
		return Decision{
			Policy: string(e.PolicyID),
			Err:    fmt.Errorf("%w: policy %s: %s", event.ErrInvalid, e.PolicyID, e.Message),
		}
	case len(why.Reasons) == 0:
		return Decision{Policy: DefaultDeny}
	}

	return Decision{Allowed: decision == cedar.Allow, Policy: string(why.Reasons[0].PolicyID)}
}

// Scope is the part of a read model's rows that a principal may see.
type Scope string

// The scopes. The zero value is none.
const (
	None Scope = ""
	// Own are the rows whose owner is the user.
	Own Scope = "own"
	All Scope = "all"
)

// Scope returns which rows of a query's read model p may see. The query is "<read model>.read" or "<read
// model>.history". Own rows are those of the user p.ID; only users have any. The scope of an unknown query is None.
func (s *Set) Scope(p principal.Principal, query string) Scope {
	may := func(own bool) bool {
		w, err := s.vocabulary.queryEvaluation(p, s.anonymous, query, own)
		return err == nil && s.decide(w).Allowed
	}
	switch {
	case p.Kind != principal.User:
		if may(false) {
			return All
		}
	case may(true):
		if may(false) {
			return All
		}

		return Own
	}

	return None
}

// DeniedBy returns the ID of the policy that keeps p from rows of a query's read model, their own or those of others,
// for the audit.
func (s *Set) DeniedBy(p principal.Principal, query string, own bool) string {
	w, err := s.vocabulary.queryEvaluation(p, s.anonymous, query, own)
	if err != nil {
		return DefaultDeny
	}

	return s.decide(w).Policy
}

// CheckRoles returns an error that wraps event.ErrConfig if one of the texts cannot be a role.
func CheckRoles(roles []string) error {
	for _, r := range roles {
		if r == "" || len(r) > principal.MaxRole || strings.Trim(r, "abcdefghijklmnopqrstuvwxyz0123456789_-") != "" {
			return fmt.Errorf("%w: the role %q needs 1 to %d characters of a-z 0-9 _ -",
				event.ErrConfig, r, principal.MaxRole)
		}
	}

	return nil
}

// WithAnonymous returns the set with these roles for principals who have not signed. Its errors wrap event.ErrConfig.
func (s *Set) WithAnonymous(roles []string) (*Set, error) {
	if err := CheckRoles(roles); err != nil {
		return nil, fmt.Errorf("policies: anonymous roles: %w", err)
	}

	c := *s
	c.anonymous = slices.Clone(roles)
	c.permitsAnonymous = c.permitsAnything(principal.Principal{})
	return &c, nil
}

// PermitsAnonymous reports whether the anonymous principal may send any query, or any command in some state.
func (s *Set) PermitsAnonymous() bool { return s.permitsAnonymous }

func (s *Set) permitsAnything(p principal.Principal) bool {
	mayQuery := func(query string) bool { return s.Scope(p, query) != None }
	mayCommand := func(command string) bool { return s.Possible(p, command).Allowed }
	return slices.ContainsFunc(s.vocabulary.Queries(), mayQuery) ||
		slices.ContainsFunc(s.vocabulary.Commands(), mayCommand)
}
