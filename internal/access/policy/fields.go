package policy

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// This file defines which fields of a command policies can see as context.command, and their Cedar types.

// maxFieldLevels limits the names in the path of a field, because a message can contain itself, and a Cedar record
// cannot.
const maxFieldLevels = 5

const (
	timestampMessage = "google.protobuf.Timestamp"
	moneyAmountField = "cqrsflow.type.v1.Money.amount"
)

// commandSchema describes the body of a command for policies.
type commandSchema struct {
	// message is nil if policies see no fields.
	message protoreflect.MessageDescriptor
	// personalNames contains the names of the personal fields that the command could be copied to. Commands need no
	// marks of their own, so a field with such a name counts as personal.
	personalNames []protoreflect.Name
}

// schemaOf returns the schema of one of an aggregate's commands. all contains all aggregates.
func schemaOf(aggregate *aggregates.Type, command aggregates.Command, all []*aggregates.Type) commandSchema {
	message := aggregate.Messages[command.Type]
	if message == nil || command.Step { // no policy is evaluated for a step
		return commandSchema{}
	}

	schema := commandSchema{message: message.Descriptor()}
	for _, target := range all {
		isReachable := command.Transaction && target.Boundary == aggregate.Boundary
		if target.Personal && (target == aggregate || isReachable) {
			schema.personalNames = append(schema.personalNames, personalNamesOf(target)...)
		}
	}

	return schema
}

// personalNamesOf returns the names of the personal fields in the messages and the state of an aggregate.
func personalNamesOf(aggregate *aggregates.Type) (names []protoreflect.Name) {
	var fields []protoreflect.FieldDescriptor
	if state, ok := aggregate.Initial().(proto.Message); ok {
		fields = personal.Fields(state.ProtoReflect().Descriptor())
	}

	for _, message := range aggregate.Messages {
		fields = append(fields, personal.Fields(message.Descriptor())...)
	}

	for _, field := range fields {
		names = append(names, field.Name())
	}

	return names
}

// fieldPath leads from a command to one of its fields.
type fieldPath []protoreflect.FieldDescriptor

// resolve returns the fields with the given JSON names, as far as they exist. It fails if policies cannot see one.
func (c commandSchema) resolve(names []string) (path fieldPath, err error) {
	message := c.message
	for _, name := range names {
		if message == nil || message.Fields().ByJSONName(name) == nil {
			break
		}

		field := message.Fields().ByJSONName(name)
		path = append(path, field)
		if err := c.checkVisible(field, len(path)); err != nil {
			return nil, err
		}

		message = recordOf(field)
	}

	return path, nil
}

// checkVisible returns the reason why policies cannot see a field, if there is one. level is 1 for a field of the
// command itself.
func (c commandSchema) checkVisible(field protoreflect.FieldDescriptor, level int) error {
	switch {
	case personal.Is(field):
		return fmt.Errorf("%s is personal data", field.JSONName())
	case slices.Contains(c.personalNames, field.Name()):
		return fmt.Errorf("%s is personal data, because an event or a state has a personal field of that name",
			field.JSONName())
	case field.IsMap(), field.Kind() == protoreflect.BytesKind:
		return errors.New("Cedar has no type for maps and bytes") //nolint:staticcheck // Cedar is a name
	case level > maxFieldLevels:
		return fmt.Errorf("it is more than %d levels deep", maxFieldLevels)
	}

	return nil
}

// recordOf returns the message of a field that is a record in Cedar, and nil for a field that has a value.
func recordOf(field protoreflect.FieldDescriptor) protoreflect.MessageDescriptor {
	if message := field.Message(); message != nil && message.FullName() != timestampMessage {
		return message
	}

	return nil
}

// cedarType returns the type of context.command.
func (c commandSchema) cedarType() string {
	if c.message == nil {
		return "{}"
	}

	return c.recordType(c.message, 1, false /* isInList */)
}

// recordType returns the Cedar type of a message whose fields have the given level. Cedar has no loops, so a list of
// messages is one record, in which each field is the set of its values in all elements.
func (c commandSchema) recordType(message protoreflect.MessageDescriptor, level int, isInList bool) string {
	var attributes []string
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		if c.checkVisible(field, level) != nil {
			continue
		}

		var typ string
		switch isSet := isInList || field.IsList(); {
		case recordOf(field) != nil:
			typ = c.recordType(field.Message(), level+1, isSet)
		case isSet:
			typ = "Set<" + valueType(field) + ">"
		default:
			typ = valueType(field)
		}

		optional := ""
		if field.HasPresence() && !isInList {
			optional = "?"
		}

		attributes = append(attributes, fmt.Sprintf("%q%s: %s", field.JSONName(), optional, typ))
	}

	return "{" + strings.Join(attributes, ", ") + "}"
}

// valueType returns the Cedar type of the results of cedarValue.
func valueType(field protoreflect.FieldDescriptor) string {
	switch kind := field.Kind(); {
	case kind == protoreflect.FloatKind, kind == protoreflect.DoubleKind, field.FullName() == moneyAmountField:
		return "decimal"
	case kind == protoreflect.StringKind, kind == protoreflect.EnumKind:
		return "String"
	case kind == protoreflect.BoolKind:
		return "Bool"
	case kind == protoreflect.MessageKind:
		return "datetime"
	}

	return "Long"
}
