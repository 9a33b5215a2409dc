package personal

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
)

// Leaf is a value in a message: a field that is set, an element of a list, or a key or a value of a map. The checks of
// personal data use leaves to name the field that leaks.
type Leaf struct {
	// Path identifies the value within the outermost message.
	Path string
	// Field is the personal field that contains the value. If there is none, it is the value's own field.
	Field protoreflect.FieldDescriptor
	// Marked reports whether the value is personal. If so, Subject is the ID of the data subject.
	Marked  bool
	Subject string
	// Value is not valid for a nested message, whose fields are leaves themselves.
	Value protoreflect.Value
}

// Place returns the full name of the leaf's field.
func (l Leaf) Place() string { return string(l.Field.FullName()) }

// Text returns a value of the type string or bytes, and "" for other values.
func (l Leaf) Text() string {
	switch value := l.Value.Interface().(type) {
	case string:
		return value
	case []byte:
		return string(value)
	default:
		return ""
	}
}

// Leaves returns the leaves of messages that belong to a stream, in a fixed order.
func Leaves(stream event.StreamID, messages ...proto.Message) []Leaf {
	collector := leafCollector{stream: stream}
	for _, message := range messages {
		collector.addFields(Leaf{}, message.ProtoReflect())
	}

	slices.SortStableFunc(collector.leaves, func(a, b Leaf) int { return cmp.Compare(a.Path, b.Path) })
	return collector.leaves
}

// leafCollector implements Leaves.
type leafCollector struct {
	stream event.StreamID
	leaves []Leaf
}

func (c *leafCollector) addFields(parent Leaf, message protoreflect.Message) {
	for field, value := range message.Range {
		child := parent
		child.Path += "." + string(field.Name())
		if !parent.Marked {
			child.Field = field
			child.Subject, child.Marked = c.subjectOf(message, field)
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
func (c *leafCollector) add(field Leaf, suffix string, value protoreflect.Value) {
	added := field
	added.Path += suffix
	if message, isMessage := value.Interface().(protoreflect.Message); isMessage {
		c.addFields(added, message)
	} else {
		added.Value = value
	}

	c.leaves = append(c.leaves, added)
}

// subjectOf returns the subject of a field, and whether the field is personal.
func (c *leafCollector) subjectOf(message protoreflect.Message, field protoreflect.FieldDescriptor) (string, bool) {
	marks := MarksOf(message.Descriptor())
	if marks == nil {
		return "", false
	}

	for _, mark := range marks.Fields {
		if mark.Field == field {
			return mark.subjectOrStream(message, c.stream), true
		}
	}

	return "", false
}
