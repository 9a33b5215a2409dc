// Package prepared finds the fields of commands that have the option (cqrsflow.v1.prepared). The application fills in
// these fields before a command is decided, and callers cannot set them. See
// docs/guides/decisions.md#use-external-data.
//
// A prepared field can be in the command itself, or in a message at any depth, also inside lists and maps.
package prepared

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// Is reports whether the field has the option.
func Is(field protoreflect.FieldDescriptor) bool {
	marked, _ := proto.GetExtension(field.Options(), cqrsflowv1.E_Prepared).(bool)
	return marked
}

// Fields returns the prepared fields of a message type, and of the message types that it contains.
func Fields(message protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	var found []protoreflect.FieldDescriptor
	types := []protoreflect.MessageDescriptor{message}
	for next := 0; next < len(types); next++ {
		fields := types[next].Fields()
		for i := range fields.Len() {
			field := fields.Get(i)
			if Is(field) {
				found = append(found, field)
			} else if nested := field.Message(); nested != nil && !slices.Contains(types, nested) {
				types = append(types, nested)
			}
		}
	}

	return found
}

// Fingerprint identifies the set of prepared fields of a command type. It is empty if there are no such fields.
//
// A signature covers the fingerprint, instead of a mere flag, because of rolling updates. A process of the previous
// release does not know that a field has become prepared, and would let a caller set it.
func Fingerprint(command protoreflect.MessageDescriptor) string {
	var names []string
	for _, field := range Fields(command) {
		names = append(names, fmt.Sprintf("%s.%d", field.ContainingMessage().FullName(), field.Number()))
	}

	if len(names) == 0 {
		return ""
	}

	slices.Sort(names)
	sum := sha256.Sum256([]byte(strings.Join(names, ",")))
	return hex.EncodeToString(sum[:8])
}

// Cleared returns a copy of a command in which no prepared field is set.
func Cleared(command proto.Message) proto.Message {
	cleared := proto.Clone(command)
	clearField := func(parent protoreflect.Message, field protoreflect.FieldDescriptor, _ string) {
		parent.Clear(field)
	}
	eachSet(cleared.ProtoReflect(), "", clearField)
	return cleared
}

// FindSet returns the JSON path of a prepared field that is set, such as "lines[0].price", or "" if there is none. A
// field that cannot distinguish its zero value from an absent value is not set if it is zero.
func FindSet(command proto.Message) (path string) {
	eachSet(command.ProtoReflect(), "", func(_ protoreflect.Message, _ protoreflect.FieldDescriptor, found string) {
		if path == "" {
			path = found
		}
	})
	return path
}

// subscript matches a list index or a map key in a JSON path. A quoted key can contain brackets and dots.
var subscript = regexp.MustCompile(`\[("(\\.|[^"\\])*"|[^\]]*)\]`)

// Covers reports whether a JSON path, such as "lines[0].price", leads to a prepared field or to a value inside one.
func Covers(message protoreflect.MessageDescriptor, path string) bool {
	for name := range strings.SplitSeq(subscript.ReplaceAllString(path, ""), ".") {
		field := message.Fields().ByJSONName(name)
		if field == nil {
			return false
		}
		if Is(field) {
			return true
		}

		if field.IsMap() {
			field = field.MapValue()
		}

		message = field.Message()
		if message == nil {
			return false
		}
	}

	return false
}

// visitor receives a prepared field, the message that contains it, and its JSON path.
type visitor func(parent protoreflect.Message, field protoreflect.FieldDescriptor, path string)

// eachSet calls visit for each prepared field that is set in a message. prefix is the message's path with a final dot.
func eachSet(message protoreflect.Message, prefix string, visit visitor) {
	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if !message.Has(field) {
			continue
		}

		if Is(field) {
			visit(message, field, prefix+field.JSONName())
		} else if field.Message() != nil {
			eachSetInField(field, message.Get(field), prefix+field.JSONName(), visit)
		}
	}
}

// eachSetInField calls eachSet for each message in the value of a field.
func eachSetInField(field protoreflect.FieldDescriptor, value protoreflect.Value, path string, visit visitor) {
	switch {
	case field.IsList():
		for i := range value.List().Len() {
			eachSet(value.List().Get(i).Message(), fmt.Sprintf("%s[%d].", path, i), visit)
		}
	case !field.IsMap():
		eachSet(value.Message(), path+".", visit)
	case field.MapValue().Message() != nil:
		for key, element := range value.Map().Range {
			eachSet(element.Message(), fmt.Sprintf("%s[%.64q].", path, key.String()), visit)
		}
	}
}
