package decidertest

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
)

// leaf is a value in a message: a field that is set, an element of a list, or a key or a value of a map. The checks of
// personal data use leaves to name the field that leaks.
type leaf struct {
	// path identifies the value within the outermost message.
	path string
	// field is the personal field that contains the value. If there is none, it is the value's own field.
	field protoreflect.FieldDescriptor
	// marked reports whether the value is personal. If so, subject is the ID of the data subject.
	marked  bool
	subject string
	// value is not valid for a nested message, whose fields are leaves themselves.
	value protoreflect.Value
}

// place returns the name of the leaf's field, as IgnoreLeaks takes it.
func (l leaf) place() string { return string(l.field.FullName()) }

// text returns a value of the type string or bytes, and "" for other values.
func (l leaf) text() string {
	switch value := l.value.Interface().(type) {
	case string:
		return value
	case []byte:
		return string(value)
	default:
		return ""
	}
}

// leavesOf returns the leaves of messages that belong to a stream, in a fixed order.
func leavesOf(stream event.StreamID, messages ...proto.Message) []leaf {
	collector := leafCollector{stream: stream}
	for _, message := range messages {
		collector.addFields(leaf{}, message.ProtoReflect())
	}

	slices.SortStableFunc(collector.leaves, func(a, b leaf) int { return cmp.Compare(a.path, b.path) })
	return collector.leaves
}

// leafCollector implements leavesOf.
type leafCollector struct {
	stream event.StreamID
	leaves []leaf
}

func (c *leafCollector) addFields(parent leaf, message protoreflect.Message) {
	for field, value := range message.Range {
		child := parent
		child.path += "." + string(field.Name())
		if !parent.marked {
			child.field = field
			child.subject, child.marked = c.subjectOf(message, field)
		}

		switch {
		case field.IsList():
			for i := range value.List().Len() {
				c.add(child, fmt.Sprintf("[%d]", i), value.List().Get(i))
			}
		case field.IsMap():
			for key, element := range value.Map().Range {
				c.add(child, fmt.Sprintf("{%q}", key), key.Value())
				c.add(child, fmt.Sprintf("[%q]", key), element)
			}
		default:
			c.add(child, "", value)
		}
	}
}

// add adds a value of a field. suffix distinguishes the values of a list or a map.
func (c *leafCollector) add(field leaf, suffix string, value protoreflect.Value) {
	added := field
	added.path += suffix
	if message, isMessage := value.Interface().(protoreflect.Message); isMessage {
		c.addFields(added, message)
	} else {
		added.value = value
	}

	c.leaves = append(c.leaves, added)
}

// subjectOf returns the subject of a field, and whether the field is personal.
func (c *leafCollector) subjectOf(message protoreflect.Message, field protoreflect.FieldDescriptor) (string, bool) {
	marks := personal.MarksOf(message.Descriptor())
	if marks == nil {
		return "", false
	}

	for _, mark := range marks.Fields {
		if mark.Field == field {
			return cmp.Or(mark.SubjectIn(message), string(c.stream)), true
		}
	}

	return "", false
}

// missingIn returns the leaves that others does not have, or has with another value.
func missingIn(others, leaves []leaf) []leaf {
	values := map[string]protoreflect.Value{}
	for _, other := range others {
		values[other.path] = other.value
	}

	return slices.DeleteFunc(slices.Clone(leaves), func(l leaf) bool {
		value, exists := values[l.path]
		return exists && value.Equal(l.value)
	})
}
