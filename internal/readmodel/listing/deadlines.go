package listing

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// Deadlines are fields of the state, not of its view, because a view can omit a field or hide a whole stream. The
// column "state" contains the view. So for a type with a view, the column "state_times" contains the times of the
// state.

// addDeadlines adds the fields of Options.Deadlines.
func (l *List) addDeadlines(names []string) error {
	state := l.Type.Initial().(proto.Message).ProtoReflect().Descriptor()
	for _, name := range names {
		fieldPath, err := findPath(state, name)
		if err != nil {
			return fmt.Errorf("the deadline %s of %s must be a field of their state: %w", name, l.Type.Plural, err)
		}

		if kind, _ := kindOf(fieldPath.last()); kind != Time || !fieldPath.isSingular() {
			return fmt.Errorf("the deadline %s of %s must be a google.protobuf.Timestamp, and not be repeated",
				name, l.Type.Plural)
		}

		field := Field{Name: fieldPath.name(), Kind: Time, Schema: fieldPath.last(), path: fieldPath}
		l.Deadlines = append(l.Deadlines, field)
	}

	return nil
}

// DeadlineSQL returns the expression that reads a field of List.Deadlines from the table "states", in the format of
// FormatTime. It is NULL if the field is not set.
func (f Field) DeadlineSQL() string {
	jsonPath := "'{" + strings.ReplaceAll(f.Name, ".", ",") + "}'"
	return "rtrim(coalesce(state_times, state) #>> " + jsonPath + `, 'Z') COLLATE "C"`
}

// DeadlineIndex returns the definition of the index that orders the rows of all tenants by a field of List.Deadlines.
func (f Field) DeadlineIndex() string {
	return "states ((" + f.DeadlineSQL() + "), tenant, id) WHERE " + f.DeadlineSQL() + " IS NOT NULL"
}

// TimesOf returns a state with only the times that can be deadlines. It includes those that are not deadlines yet, so
// that adding a deadline needs no rebuild. The result shares memory with the state.
func TimesOf(state proto.Message) proto.Message {
	times := state.ProtoReflect().New()
	for field, value := range state.ProtoReflect().Range {
		nested, isMessage := value.Interface().(protoreflect.Message) // false for lists and maps
		if !isMessage {
			continue
		}

		if timestamp, isTime := nested.Interface().(*timestamppb.Timestamp); isTime {
			if timestamp.IsValid() {
				times.Set(field, value)
			}
		} else if inner := TimesOf(nested.Interface()); proto.Size(inner) > 0 {
			times.Set(field, protoreflect.ValueOf(inner.ProtoReflect()))
		}
	}

	return times.Interface()
}
