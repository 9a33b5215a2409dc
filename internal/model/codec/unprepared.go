package codec

import (
	"slices"

	"buf.build/go/protovalidate"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/prepared"
)

// ValidateUnprepared is like [ValidateWith], for a command whose prepared fields have not been filled in yet (see
// cqrsflow.Prepare). It ignores the rules that can depend on these fields, and reports a prepared field that is set.
func ValidateUnprepared(m proto.Message, wording Wording) []event.FieldError {
	if f := findUnusable(m.ProtoReflect(), MaxCommandDepth); f != nil {
		return wording.ofUnusable(*f)
	}

	if path := prepared.FindSet(m); path != "" {
		return []event.FieldError{{Field: wording.ofPath(path), Message: "is set by the server; leave it out"}}
	}

	violations, err := findViolations(m, withoutPreparedRules())
	if err != nil { // an expression on a field may fail without the prepared fields, for example by a division by zero
		return nil
	}

	return fieldErrors(m, slices.DeleteFunc(violations, func(v *protovalidate.Violation) bool {
		return isExpressionOnPrepared(m.ProtoReflect().Descriptor(), v)
	}), wording)
}

// withoutPreparedRules returns a filter for one validation. It skips the rules of a prepared field, of its oneof, and
// of the messages that contain it. If these rules were evaluated, their failures could end the validation before it
// has reached all other fields.
func withoutPreparedRules() protovalidate.FilterFunc {
	skipped := map[protoreflect.Descriptor]bool{}
	return func(_ protoreflect.Message, descriptor protoreflect.Descriptor) bool {
		skip, known := skipped[descriptor]
		if !known {
			skip = dependsOnPrepared(descriptor)
			skipped[descriptor] = skip
		}

		return !skip
	}
}

// dependsOnPrepared reports whether a field is prepared, or whether a oneof or a message contains a prepared field.
func dependsOnPrepared(descriptor protoreflect.Descriptor) bool {
	switch d := descriptor.(type) {
	case protoreflect.FieldDescriptor:
		return prepared.Is(d)
	case protoreflect.MessageDescriptor:
		return len(prepared.Fields(d)) > 0
	case protoreflect.OneofDescriptor:
		for i := range d.Fields().Len() {
			if prepared.Is(d.Fields().Get(i)) {
				return true
			}
		}
	}

	return false
}

// isExpressionOnPrepared reports whether a violated rule is a CEL expression on a field whose message contains a
// prepared field. A filter cannot skip such an expression without skipping the other rules of the field.
func isExpressionOnPrepared(message protoreflect.MessageDescriptor, v *protovalidate.Violation) bool {
	if rule := v.RuleDescriptor; rule != nil && rule.Name() != "cel" && rule.Name() != "cel_expression" {
		return false
	}

	for _, element := range v.Proto.GetField().GetElements() {
		field := message.Fields().ByNumber(protoreflect.FieldNumber(element.GetFieldNumber()))
		if field == nil { // the rule belongs to a oneof
			return false
		}

		if field.IsMap() {
			field = field.MapValue()
		}

		message = field.Message()
		if message == nil {
			return false
		}
	}

	return dependsOnPrepared(message)
}
