package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// checkHolds returns an error if a policy names personal data by anything other than the address of a stream with
// personal fields. Such a policy would never apply, so a legal hold would silently permit the erasure.
func (v *Vocabulary) checkHolds(policy *cedar.Policy) error {
	var invalid []string
	_, err := rewrite(policy, func(e expression) expression {
		if id, hasID := e["id"].(string); hasID && e["type"] == typePersonalData && !v.isPersonalStream(id) {
			invalid = append(invalid, id)
		}

		return e
	})
	if err != nil || len(invalid) == 0 {
		return err
	}

	var forms []string
	for _, typ := range v.personalTypes {
		forms = append(forms, fmt.Sprintf("%q", typ.At("TENANT", "ID")))
	}

	return fmt.Errorf("%s::%q is not a stream with personal fields: write %s",
		typePersonalData, slices.Min(invalid), strings.Join(forms, " or "))
}

// isPersonalStream reports whether a text is the address of a stream whose aggregate has personal fields.
func (v *Vocabulary) isPersonalStream(text string) bool {
	parts := strings.Split(text, "/")
	return slices.ContainsFunc(v.personalTypes, func(typ *aggregates.Type) bool {
		address := typ.At(parts[0], event.StreamID(parts[len(parts)-1]))
		return address.String() == text && address.Check() == nil
	})
}

// namesPersonalStream reports whether a policy names a particular stream with personal fields, as in
// `resource == booking::"b-1"`.
func (v *Vocabulary) namesPersonalStream(policy *cedar.Policy) (names bool, err error) {
	_, err = rewrite(policy, func(e expression) expression {
		hasType := func(typ *aggregates.Type) bool { return e["type"] == string(v.resources[typ.Name].typ) }
		names = names || (e["id"] != nil && slices.ContainsFunc(v.personalTypes, hasType))
		return e
	})
	return names, err
}

// findHold returns the denial of an erasure by a policy that forbids it for the stream itself. Such a policy does not
// apply to the resource of an erasure, but its author evidently wants to keep the stream. ok is false if there is none.
func (s *Set) findHold(r *Request) (denial Decision, ok bool) {
	if r.Command != personal.ForgetType || len(s.holds) == 0 {
		return Decision{}, false
	}

	eval, err := s.vocabulary.streamEvaluation(r, r.Aggregate, cedar.Record{}, s.anonymous)
	if err != nil {
		return Decision{Policy: DefaultDeny, Err: err}, true
	}

	denial = (&Set{policies: s.holds}).decide(eval)
	return denial, denial.IsForbidden()
}
