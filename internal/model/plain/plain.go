// Package plain recognizes the protobuf messages that need no closer inspection, which are nearly all messages.
//
// The only writer of a partition inspects every command, event and state. Reading the generated structs takes a
// fraction of the time that protoreflect needs for that.
package plain

import (
	"reflect"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// maxDepth is far below the nesting depth at which a message becomes invalid.
const maxDepth = 16

// Is reports whether a message is known to have no unknown fields, no deep nesting, and no well-known types other than
// valid timestamps. False proves nothing: it is also the result for maps of messages, for oneofs that are set, and for
// messages that were not generated with the open struct API.
func Is(m proto.Message) bool {
	return layoutOf(reflect.TypeOf(m)).isPlain(reflect.ValueOf(m), maxDepth)
}

// layout describes a generated struct by the indexes of its fields. It is nil for a type that cannot be inspected.
type layout struct {
	isTimestamp bool
	// mustBeZero are the unknown fields, and the fields whose contents are not inspected.
	mustBeZero []int
	// children are the fields with a message or a list of messages.
	children []child
}

type child struct {
	index int
	// layout is computed on first use, because a type can contain itself.
	layout func() *layout
}

// layouts maps the Go type of a message to its *layout.
var layouts sync.Map

func layoutOf(message reflect.Type) *layout {
	known, ok := layouts.Load(message)
	if !ok {
		known, _ = layouts.LoadOrStore(message, newLayout(message))
	}

	return known.(*layout)
}

func newLayout(message reflect.Type) *layout {
	if !isMessage(message) {
		return nil
	}

	// protoc-gen-go records the API of a struct in this tag.
	state, _ := message.Elem().FieldByName("state")
	if state.Tag.Get("protogen") != "open.v1" || len(state.Index) != 1 {
		return nil
	}

	l := &layout{isTimestamp: message == reflect.TypeFor[*timestamppb.Timestamp]()}
	file := reflect.Zero(message).Interface().(proto.Message).ProtoReflect().Descriptor().ParentFile()
	if file.Package() == "google.protobuf" && !l.isTimestamp {
		return nil
	}

	for field := range message.Elem().Fields() {
		l.add(field)
	}

	return l
}

func (l *layout) add(field reflect.StructField) {
	element := field.Type
	isMap := element.Kind() == reflect.Map
	if isMap || element.Kind() == reflect.Slice {
		element = element.Elem()
	}

	switch {
	case field.Name == "state", field.Name == "sizeCache": // these have no content
	case field.Tag.Get("protobuf") == "", isMap && isMessage(element):
		l.mustBeZero = append(l.mustBeZero, field.Index[0])
	case isMessage(element):
		lazy := sync.OnceValue(func() *layout { return layoutOf(element) })
		l.children = append(l.children, child{index: field.Index[0], layout: lazy})
	}
}

// isMessage reports whether a type is a pointer to a struct, which in generated code is always a message.
func isMessage(t reflect.Type) bool {
	return t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct
}

// isPlain implements Is. levels is the remaining nesting depth.
func (l *layout) isPlain(message reflect.Value, levels int) bool {
	if l == nil || levels == 0 || message.IsNil() {
		return false
	}

	fields := message.Elem()
	for _, index := range l.mustBeZero {
		if !fields.Field(index).IsZero() {
			return false
		}
	}

	for _, c := range l.children {
		if !c.isPlain(fields.Field(c.index), levels-1) {
			return false
		}
	}

	return !l.isTimestamp || message.Interface().(*timestamppb.Timestamp).IsValid()
}

func (c child) isPlain(field reflect.Value, levels int) bool {
	if field.Kind() == reflect.Pointer {
		return field.IsNil() || c.layout().isPlain(field, levels)
	}

	for i := range field.Len() {
		if !c.layout().isPlain(field.Index(i), levels) {
			return false
		}
	}

	return true
}
