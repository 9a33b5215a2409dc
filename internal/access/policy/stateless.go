package policy

import (
	"slices"

	"github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
)

// A service that sends many commands is usually permitted by its role alone. Its decision is then the same for every
// stream, and is evaluated only once.

// statelessDecision is the cached result for a principal and a command.
type statelessDecision struct {
	Decision
	// isValid is false if a policy could decide differently for another stream or another body.
	isValid bool
	// fields contains the fields of the body that the complete evaluation then needs. Nothing may modify it.
	fields selection
}

// decideStateless returns a valid decision about a command, if no policy that reads the stream or the body applies to
// its principal and its type. It leaves an unknown command to the complete evaluation, which reports the mistake.
func (s *Set) decideStateless(r *Request) statelessDecision {
	if _, isKnown := s.vocabulary.commands[r.Command]; !isKnown {
		return statelessDecision{}
	}

	key := newCacheKey(r.Principal, r.Command)
	key.isBackdated = r.Backdated
	cached, isCached := s.decisions.Get(key)
	if isCached {
		return cached
	}

	context := cedar.RecordMap{attrBackdated: cedar.Boolean(r.Backdated)}
	eval := s.vocabulary.anyStreamEvaluation(r.Principal, s.anonymous, r.Command, context)
	if stateful := (&Set{policies: s.stateful}).decide(eval); stateful.Allowed {
		cached = statelessDecision{fields: s.fieldsFor(r)}
	} else {
		cached = statelessDecision{Decision: s.decide(eval), isValid: true}
	}

	s.decisions.Add(key, cached)
	return cached
}

// readsStream reports whether the result of a policy can depend on more than the principal, the action and
// context.backdated. If in doubt, it is true.
func readsStream(policy *cedar.Policy) (reads bool, err error) {
	withoutBackdated, err := rewrite(policy, func(e expression) expression {
		if entity, name := attributeOf(e); entity["Var"] == "context" && name == attrBackdated {
			return expression{"Value": true}
		}

		return e
	})
	if err != nil {
		return true, err
	}

	_, err = rewrite(withoutBackdated, func(e expression) expression {
		// An entity of another type can be the stream, as in `order::"o-1".status`.
		typ, isEntity := e["type"].(string)
		mayBeStream := isEntity && !slices.Contains(statelessTypes, typ)
		reads = reads || mayBeStream || e["Var"] == "resource" || e["Var"] == "context"
		return e
	})
	_, isForAnyResource := policy.AST().Resource.(ast.ScopeTypeAll)
	return reads || !isForAnyResource, err
}

// statelessTypes are the entity types that are never the resource of a command.
var statelessTypes = []string{typeRole, typeUser, typeService, typeAnonymous, typeAction}
