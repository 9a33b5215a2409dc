package policy

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go"
	publicast "github.com/cedar-policy/cedar-go/ast"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
)

// DefaultDeny is the policy ID that a denial reports if no policy permits the request. Denying by default is a rule of
// Cedar itself.
const DefaultDeny = "default-deny"

// Set is a validated set of policies. It is immutable, and safe for concurrent use.
type Set struct {
	vocabulary *Vocabulary
	policies   []namedPolicy
	// possible contains the permit policies, with their conditions and resource constraints removed. Possible evaluates
	// them.
	possible []namedPolicy
	// holds contains the forbid policies that name a stream with personal fields. findHold evaluates them.
	holds []namedPolicy
	// stateful contains the policies for which readsStream is true, in the form of withoutConditions. So they permit a
	// request if one of them applies to its principal and its action.
	stateful []namedPolicy
	// tested maps each query to the relations that the policies test for it.
	tested map[string][]string
	// anonymous contains the roles of anonymous principals.
	anonymous []string
	// forAnonymous is the set without the permit policies that do not name anonymous principals. See applyingTo.
	forAnonymous *Set
	// checksum is the result of Engine.Checksum. It is empty in a Set that belongs to no Engine.
	checksum string
	// permitsAnonymous is computed once, because every request without credentials needs it.
	permitsAnonymous bool
	// scopes contains the results of Scope, which nearly every request needs, and which takes several evaluations of
	// all policies. Relations are not part of the key, because a Scope covers all their combinations.
	scopes    *lru.Cache[cacheKey, Scope]
	decisions *lru.Cache[cacheKey, statelessDecision]
}

type namedPolicy struct {
	id     cedar.PolicyID
	policy *cedar.Policy
	// fields contains the fields that the policy reads, by command. It is empty outside of Set.policies.
	fields map[string][]fieldPath
	// anyBody is forAnyBody of a policy that has fields.
	anyBody *cedar.Policy
}

// Possible decides whether p could be permitted to send a command for any stream in any state. It is a cheap check
// before the command is published. If Possible allows a command, Command may still deny it.
func (s *Set) Possible(p principal.Principal, command string) Decision {
	if _, ok := s.vocabulary.commands[command]; !ok {
		return Decision{
			Policy: DefaultDeny,
			Err:    fmt.Errorf("%w: there is no command %q", event.ErrUnknownType, command),
		}
	}

	eval := s.vocabulary.anyStreamEvaluation(p, s.anonymous, command, nil)
	unconditional := &Set{policies: s.applyingTo(p).possible}
	return unconditional.decide(eval)
}

// withoutConditions returns a policy that permits the principals and the actions of p, for any resource.
func withoutConditions(p *cedar.Policy) *cedar.Policy {
	original := (*ast.Policy)(p.AST())
	return cedar.NewPolicyFromAST((*publicast.Policy)(&ast.Policy{
		Effect:    ast.EffectPermit,
		Principal: original.Principal,
		Action:    original.Action,
		Resource:  ast.ScopeTypeAll{},
	}))
}

// All implements cedar.PolicyIterator. It returns the policies in the order of their files, so that equal requests
// always report the same policy.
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

// Decision reports whether a request is permitted, and by which policy. The zero value denies.
type Decision struct {
	Allowed bool
	// Policy is the ID of the first policy that permits or forbids the request, or DefaultDeny if no policy applies.
	Policy string
	// Err is set if any policy could not be evaluated. The request is then denied. Err wraps one of the error
	// categories of package event.
	Err error
}

// Command authorizes a command.
func (s *Set) Command(r *Request) Decision {
	s = s.applyingTo(r.Principal)
	if denial, isHeld := s.findHold(r); isHeld {
		return denial
	}

	known := s.decideStateless(r)
	if known.isValid {
		return known.Decision
	}

	fields := known.fields
	if r.AnyBody {
		fields = nil
	}

	eval, err := s.vocabulary.commandEvaluation(r, fields, s.anonymous)
	if err != nil {
		return Decision{Policy: DefaultDeny, Err: err}
	}

	if r.AnyBody {
		return s.forAnyBody().decide(eval)
	}

	return s.decide(eval)
}

// forAnyBody returns a set that decides without the fields of a command. It supports only decide.
func (s *Set) forAnyBody() *Set {
	policies := make([]namedPolicy, len(s.policies))
	for i, named := range s.policies {
		policies[i] = namedPolicy{id: named.id, policy: cmp.Or(named.anyBody, named.policy)}
	}

	return &Set{policies: policies}
}

// fieldsFor returns the fields of a command that the policies for its principal read.
func (s *Set) fieldsFor(r *Request) (fields selection) {
	for _, named := range s.policies {
		paths := named.fields[r.Command]
		if len(paths) == 0 {
			continue
		}

		all := ast.ScopeTypeAll{}
		scope := ast.Policy{Principal: named.policy.AST().Principal, Action: all, Resource: all}
		if !matches(s.vocabulary.anyStreamEvaluation(r.Principal, s.anonymous, r.Command, nil), scope) {
			continue
		}

		if fields == nil {
			fields = selection{}
		}

		for _, path := range paths {
			fields.add(path)
		}
	}

	return fields
}

// decide evaluates the policies for a request. It denies the request if any policy cannot be evaluated.
func (s *Set) decide(eval *evaluation) Decision {
	decision, diagnostic := cedar.Authorize(s, eval, eval.request)
	switch {
	case len(diagnostic.Errors) > 0:
		// Cedar ignores a policy that fails. If that is a forbid policy, the request could be permitted by mistake.
		failure := diagnostic.Errors[0]
		return Decision{
			Policy: string(failure.PolicyID),
			Err:    fmt.Errorf("%w: policy %s: %s", event.ErrInvalid, failure.PolicyID, failure.Message),
		}
	case len(diagnostic.Reasons) == 0:
		return Decision{Policy: DefaultDeny}
	}

	return Decision{Allowed: decision == cedar.Allow, Policy: string(diagnostic.Reasons[0].PolicyID)}
}

// CheckRoles returns an error that wraps event.ErrConfig if a role name is not valid.
func CheckRoles(roles []string) error {
	for _, r := range roles {
		if r == "" || len(r) > signature.MaxRole || strings.Trim(r, "abcdefghijklmnopqrstuvwxyz0123456789_-") != "" {
			return fmt.Errorf("%w: the role %q needs 1 to %d characters of a-z 0-9 _ -",
				event.ErrConfig, r, signature.MaxRole)
		}
	}

	return nil
}

// WithAnonymous returns a copy of the set in which anonymous principals have the given roles. Errors wrap
// event.ErrConfig.
func (s *Set) WithAnonymous(roles []string) (*Set, error) {
	if err := CheckRoles(roles); err != nil {
		return nil, fmt.Errorf("policies: anonymous roles: %w", err)
	}

	clone := *s
	clone.anonymous = slices.Clone(roles)
	// The results for anonymous principals change.
	clone.scopes = newCache[Scope]()
	clone.decisions = newCache[statelessDecision]()
	forAnonymous, err := clone.withoutImplicitPermits()
	if err != nil {
		return nil, fmt.Errorf("%w: policies: %w", event.ErrConfig, err)
	}

	clone.forAnonymous = forAnonymous
	clone.permitsAnonymous = clone.permitsAnything(principal.Principal{})
	return &clone, nil
}

// PermitsAnonymous reports whether the anonymous principal may send any command in some state, or any query
// that is not declared public.
func (s *Set) PermitsAnonymous() bool { return s.permitsAnonymous }

// permitsAnything reports whether p may run at least one query or send at least one command.
func (s *Set) permitsAnything(p principal.Principal) bool {
	mayQuery := func(query string) bool { return !s.Scope(p, query).IsNone() }
	mayCommand := func(command string) bool { return s.Possible(p, command).Allowed }
	return slices.ContainsFunc(s.vocabulary.Queries(), mayQuery) ||
		slices.ContainsFunc(s.vocabulary.Commands(), mayCommand)
}
