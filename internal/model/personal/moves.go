package personal

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
)

// An erasure finds a value by the subject that it had in its event, and clears it by the subject that it has in the
// state. If a value moves to another subject on its way, the erasure of neither subject removes it everywhere.

// Derivation is a message that the application's code has computed, such as a state or the result of an upcaster.
type Derivation struct {
	// Stream is the subject of the fields that name none.
	Stream event.StreamID
	Inputs []proto.Message
	Result proto.Message
	// Compute returns the result for other inputs, which it may modify. It returns nil or panics if it fails.
	Compute func(inputs []proto.Message) proto.Message
}

// FindMove returns a personal field of the result whose value comes from the personal data of another subject, or nil.
//
// It calls Compute only if a subject has a value that the subject did not have in the inputs. That value has moved if
// it disappears when other subjects are erased in the inputs. So equal values of two people are not mistaken for a
// move.
func (d Derivation) FindMove() protoreflect.FieldDescriptor {
	given := valuesOf(d.Stream, d.Inputs...)
	gained := valuesOf(d.Stream, d.Result)
	maps.DeleteFunc(gained, func(v ownedValue, _ protoreflect.FieldDescriptor) bool { return given[v] != nil })
	if len(gained) == 0 {
		return nil
	}

	// Each round erases half of the subjects, selected by one bit of their numbers. Any two subjects differ in a bit,
	// so the number of rounds grows only with the logarithm of the number of subjects.
	numbers := numberSubjects(given, gained)
	for bit := 1; bit < len(numbers); bit <<= 1 {
		for _, keptHalf := range []int{0, bit} {
			isKept := func(subject string) bool { return numbers[subject]&bit == keptHalf }
			if field := d.findLost(gained, isKept); field != nil {
				return field
			}
		}
	}

	return nil
}

// findLost returns the field of a gained value that a kept subject loses if the other subjects are erased in the
// inputs, or nil.
func (d Derivation) findLost(gained ownedValues, isKept func(subject string) bool) protoreflect.FieldDescriptor {
	expected := maps.Clone(gained)
	maps.DeleteFunc(expected, func(v ownedValue, _ protoreflect.FieldDescriptor) bool { return !isKept(v.subject) })
	if len(expected) == 0 {
		return nil
	}

	erased := make([]proto.Message, len(d.Inputs))
	for i, input := range d.Inputs {
		erased[i] = proto.Clone(input)
		Each(erased[i], func(parent protoreflect.Message, mark Mark) {
			if !isKept(mark.subjectOrStream(parent, d.Stream)) {
				parent.Clear(mark.Field)
			}
		})
	}

	var remaining ownedValues
	if result := tryApply(d.Compute, erased); result != nil {
		remaining = valuesOf(d.Stream, result)
	}

	// The choice among several fields must be deterministic, because it becomes part of a decision.
	var first protoreflect.FieldDescriptor
	for value, field := range expected {
		if remaining[value] == nil && (first == nil || field.FullName() < first.FullName()) {
			first = field
		}
	}

	return first
}

// ownedValue is a scalar value inside a personal field. name is the name of the innermost field.
type ownedValue struct {
	subject string
	name    protoreflect.Name
	text    string
}

// ownedValues maps values to the personal fields that contain them.
type ownedValues map[ownedValue]protoreflect.FieldDescriptor

// valuesOf returns the personal values of messages. It is much faster than Leaves, and runs for each decision.
func valuesOf(stream event.StreamID, messages ...proto.Message) ownedValues {
	values := ownedValues{}
	for _, message := range messages {
		Each(message, func(parent protoreflect.Message, mark Mark) {
			owner := ownedValue{subject: mark.subjectOrStream(parent, stream), name: mark.Field.Name()}
			values.add(mark.Field, owner, parent.Get(mark.Field))
		})
	}

	return values
}

// add adds the scalars in a value of a personal field. owner has their subject and name.
func (v ownedValues) add(marked protoreflect.FieldDescriptor, owner ownedValue, value protoreflect.Value) {
	switch content := value.Interface().(type) {
	case protoreflect.Message:
		for field, inner := range content.Range {
			owner.name = field.Name()
			v.add(marked, owner, inner)
		}
	case protoreflect.List:
		for i := range content.Len() {
			v.add(marked, owner, content.Get(i))
		}
	case protoreflect.Map:
		for key, element := range content.Range {
			v.add(marked, owner, key.Value())
			v.add(marked, owner, element)
		}
	case []byte:
		owner.text = string(content)
	case string:
		owner.text = content
	default:
		owner.text = value.String()
	}

	if owner.text != "" {
		v[owner] = marked
	}
}

// numberSubjects numbers the subjects of values from 0, in the order of their IDs.
func numberSubjects(all ...ownedValues) map[string]int {
	numbers := map[string]int{}
	for _, values := range all {
		for value := range values {
			numbers[value.subject] = 0
		}
	}

	for number, subject := range slices.Sorted(maps.Keys(numbers)) {
		numbers[subject] = number
	}

	return numbers
}

// NamesSubject reports whether a message type has a personal field whose subject is not always the stream.
func NamesSubject(message protoreflect.MessageDescriptor) bool {
	hasSubject := func(f protoreflect.FieldDescriptor) bool { return SubjectOf(f) != nil }
	return slices.ContainsFunc(Fields(message), hasSubject)
}
