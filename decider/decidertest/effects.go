package decidertest

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// Anybody can demand an erasure, so a rule that depends on personal data ends when its subject wants. An erasure would,
// for example, remove a person from a block list. The checks in this file find such rules.

// AllowErasureEffects returns a TB with which scenarios accept that an erasure changes certain decisions. Use it if the
// change is intended, as for a reminder that is no longer sent to an erased address. That an erased unique value
// becomes free is never reported.
//
// A name is the full name of a command, or the name of an attribute or a relation. Each failure states its name.
//
//	decidertest.Given(decidertest.AllowErasureEffects(t, "hotel.v1.Remind"), hotel.Guests)
func AllowErasureEffects(t TB, names ...string) TB {
	extended := exceptionsOf(t)
	extended.effects = slices.Concat(extended.effects, names)
	return extended
}

// reportEffect fails the test, unless the effect with the name is allowed.
func reportEffect(t TB, name string, forgotten *decider.Forgotten, what, difference string) {
	t.Helper()
	if slices.Contains(exceptionsOf(t).effects, name) {
		return
	}

	t.Fatalf("%s changes %s (-before +after the erasure):\n%s\nBase the rule on fields without a mark, which outlast "+
		"an erasure. If the change is intended, use decidertest.AllowErasureEffects(t, %q).",
		describe(forgotten), what, difference, name)
}

// businessResult is the part of a decision that an erasure must not change.
type businessResult struct {
	// Failure is the code of a rejection, or "error" for another error.
	Failure string
	// Events lack their personal fields, and do not include Forgotten.
	Events []flatEvent
}

// businessResultOf returns the businessResult of a command that has made changes, or has failed.
func businessResultOf(changes []streamChange, err error) businessResult {
	if rejection, rejected := errors.AsType[*event.Rejection](err); rejected {
		return businessResult{Failure: rejection.Code}
	}
	if err != nil {
		return businessResult{Failure: "error"}
	}

	var result businessResult
	for _, change := range changes {
		for _, e := range change.events {
			if codec.Name(e) != personal.ForgottenType {
				stream := change.typ.At("", change.id).String()
				result.Events = append(result.Events, flatEvent{Stream: stream, Event: cleared(e, decider.ForgetAll())})
			}
		}
	}

	return result
}

// checkDecisionAfterErasures fails the test if a handler panics or has another result after one of the erasures. decide
// calls the handler after an erasure, or without an erasure if its argument is nil.
func checkDecisionAfterErasures(
	t TB,
	command proto.Message,
	erasures []*decider.Forgotten,
	decide func(*decider.Forgotten) businessResult,
) {
	t.Helper()
	name := codec.Name(command)
	before := decide(nil)
	for _, forgotten := range erasures {
		var after businessResult
		if err := catchPanic(func() { after = decide(forgotten) }); err != nil {
			t.Fatalf("the handler of %s fails after an erasure: %v; %s", name, err, emptyFieldsHint)
		}

		if difference := diff(before, after); difference != "" {
			reportEffect(t, name, forgotten, "the decision about "+name, difference)
		}
	}
}

// checkPermissionsAfterErasures fails the test if an erasure changes what policies know about a state.
func checkPermissionsAfterErasures(t TB, typ *aggregates.Type, stream event.StreamID, state proto.Message) {
	t.Helper()
	before := factsOf(typ, stream, state)
	for _, forgotten := range personal.ErasuresOf(stream, state) {
		after := factsOf(typ, stream, cleared(state, forgotten))
		for _, name := range slices.Sorted(maps.Keys(before)) {
			if difference := diff(before[name], after[name]); difference != "" {
				what := fmt.Sprintf("the attribute or relation %q of %s, which policies use", name, typ.Name)
				reportEffect(t, name, forgotten, what, difference)
			}
		}
	}
}

// factsOf returns the attributes and the relations of a state by name.
func factsOf(typ *aggregates.Type, stream event.StreamID, state proto.Message) map[string]any {
	facts := map[string]any{}
	maps.Copy(facts, typ.Attributes(state))
	for name, users := range typ.MembersOf(stream, state) {
		facts[name] = slices.Sorted(slices.Values(users))
	}

	return facts
}
