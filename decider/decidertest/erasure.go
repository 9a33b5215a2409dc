package decidertest

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// An erasure reaches a state in two ways. A running process applies Forgotten to the state that it has computed from
// the clear events. A rebuild computes the state from events whose personal fields are empty. The law of erasure
// demands that both ways have the same result, and that the second way finds no personal data. The same holds for the
// result of an upcaster.

// derivation is a message that the application's code computes from the events of a stream.
type derivation struct {
	// description names the message and its source, such as "the state after hotel.v1.Registered".
	description string
	stream      event.StreamID
	events      []proto.Message
	// compute returns a new message. It does not modify the events.
	compute func(events []proto.Message) (proto.Message, error)
}

// checkErasure checks the law of erasure for the state after the events, and that this state can be read after an
// erasure.
func checkErasure(t TB, typ *aggregates.Type, stream event.StreamID, events []proto.Message) {
	t.Helper()
	if !typ.Personal {
		return
	}

	state := derivation{
		description: "the state after " + codec.Name(events[len(events)-1]),
		stream:      stream,
		events:      events,
		compute:     func(events []proto.Message) (proto.Message, error) { return fold(typ, events) },
	}
	for _, erased := range state.check(t) {
		readers := map[string]func(){
			"decider.View":       func() { typ.View(erased) },
			"decider.Attributes": func() { typ.Attributes(erased) },
			"a decider.Relation": func() { typ.MembersOf(stream, erased) },
		}
		for name, read := range readers {
			if err := catchPanic(read); err != nil {
				t.Fatalf("%s of %s fails after an erasure: %v; %s", name, typ.Name, err, emptyFieldsHint)
			}
		}
	}

	current, _ := fold(typ, events) // check has reported any error
	checkPermissionsAfterErasures(t, typ, stream, current)
}

// emptyFieldsHint explains how to correct code that fails after an erasure.
const emptyFieldsHint = "personal fields can be empty, so read them with getters and do not require a value"

// check checks the law of erasure for each subject, and for all subjects together. It returns the derived message after
// each of these erasures.
func (d derivation) check(t TB) (allErased []proto.Message) {
	t.Helper()
	original, err := d.compute(d.events)
	if err != nil {
		t.Fatalf("%s cannot be computed: %v", d.description, err)
	}

	for _, forgotten := range personal.ErasuresOf(d.stream, append(slices.Clip(d.events), original)...) {
		var emptied []proto.Message
		for _, e := range d.events {
			emptied = append(emptied, cleared(e, forgotten))
		}

		var rebuilt proto.Message
		if panicked := catchPanic(func() { rebuilt, err = d.compute(emptied) }); panicked != nil {
			err = panicked
		}
		if err != nil {
			t.Fatalf("%s cannot be computed after %s: %v; %s", d.description, describe(forgotten), err, emptyFieldsHint)
		}

		erased := cleared(original, forgotten)
		d.checkNothingRemains(t, forgotten, erased, cleared(rebuilt, forgotten))
		d.checkNothingReturns(t, forgotten, rebuilt)
		allErased = append(allErased, erased)
	}

	return allErased
}

// checkNothingRemains reports the fields that depend on the erased data, but that the erasure does not clear.
func (d derivation) checkNothingRemains(t TB, forgotten *decider.Forgotten, erased, rebuilt proto.Message) {
	t.Helper()
	if proto.Equal(erased, rebuilt) {
		return
	}

	erasedLeaves := personal.Leaves(d.stream, erased)
	rebuiltLeaves := personal.Leaves(d.stream, rebuilt)
	differing := slices.Concat(missingIn(rebuiltLeaves, erasedLeaves), missingIn(erasedLeaves, rebuiltLeaves))
	for _, remaining := range differing {
		fix := "Mark the field with (cqrsflow.v1.personal), or do not compute it from personal fields."
		if remaining.Marked {
			fix = fmt.Sprintf("The field belongs to the subject %q. Give it the same subject as the event's field, "+
				"and keep that subject's ID beside it.", remaining.Subject)
		}

		reportLeak(t, remaining.Place(), "in %s, %s depends on personal data, but %s does not clear it. %s\n"+
			"(-erased +rebuilt from the erased events):\n%s",
			d.description, remaining.Place(), describe(forgotten), fix, diff(erased, rebuilt))
	}
}

// checkNothingReturns reports the personal fields that the erased events still fill.
func (d derivation) checkNothingReturns(t TB, forgotten *decider.Forgotten, rebuilt proto.Message) {
	t.Helper()
	for _, returned := range personal.Leaves(d.stream, rebuilt) {
		isCovered := forgotten.AllSubjects || returned.Subject == forgotten.Subject
		if returned.Marked && isCovered && hasContent(returned) {
			reportLeak(t, returned.Place(), "in %s, the personal field %s gets the value %q even after %s. "+
				"Mark the event's field that it comes from, also in old event types. If it has a mark, give both "+
				"fields the same subject. If the value is a default, do not set it for empty fields.",
				d.description, returned.Place(), returned.Value, describe(forgotten))
		}
	}
}

// missingIn returns the leaves that others does not have, or has with another value.
func missingIn(others, leaves []personal.Leaf) []personal.Leaf {
	values := map[string]protoreflect.Value{}
	for _, other := range others {
		values[other.Path] = other.Value
	}

	return slices.DeleteFunc(slices.Clone(leaves), func(l personal.Leaf) bool {
		value, exists := values[l.Path]
		return exists && value.Equal(l.Value)
	})
}

// hasContent reports whether a leaf is more than the result of copying or joining empty fields.
func hasContent(l personal.Leaf) bool {
	switch value := l.Value.Interface().(type) {
	case nil:
		return false
	case string:
		return strings.ContainsFunc(value, isWordCharacter)
	case []byte:
		return len(value) > 0
	case bool:
		return value
	default:
		return fmt.Sprint(value) != "0"
	}
}

func isWordCharacter(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

// describe returns a phrase such as `the erasure of the subject "g-1"`.
func describe(forgotten *decider.Forgotten) string {
	switch {
	case forgotten.AllSubjects:
		return "the erasure of all subjects"
	case forgotten.SubjectIsStream:
		return fmt.Sprintf("the erasure of the subject %q (the stream)", forgotten.Subject)
	default:
		return fmt.Sprintf("the erasure of the subject %q", forgotten.Subject)
	}
}

// cleared returns a copy of a message without the personal fields that an erasure covers.
// A nil erasure covers none.
func cleared(message proto.Message, forgotten *decider.Forgotten) proto.Message {
	copied := proto.Clone(message)
	personal.Clear(copied, forgotten)
	return copied
}

// catchPanic calls f, and returns a panic as an error.
func catchPanic(f func()) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("panic: %v", reason)
		}
	}()
	f()
	return nil
}
