package codec

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"buf.build/gen/go/bufbuild/protovalidate/protocolbuffers/go/buf/validate"
	"buf.build/go/protovalidate"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/cqrsflow/cqrsflow/event"
)

const (
	// maxFieldErrors limits the size of the outcome of an invalid command.
	maxFieldErrors = 100
	// maxChecks limits the number of fields that are examined once a command is known to be invalid.
	maxChecks = 10_000
)

// validator is shared, because it caches compiled rules for the lifetime of the program.
var validator = sync.OnceValues(func() (protovalidate.Validator, error) { return protovalidate.New() })

// Validate checks a command against the protovalidate rules in its schema. It also applies the rules of [Check], with
// [MaxCommandDepth] as the maximum depth.
//
// It returns nil if m is valid, and otherwise at most 100 errors, in schema order. The Field of an error is a JSON path
// such as "lines[0].total.amount", or is empty if the rule applies to the whole message.
func Validate(m proto.Message) []event.FieldError { return ValidateWith(m, WithValues) }

// ValidateWith is like [Validate], but the wording selects whether the errors may quote values of the command.
func ValidateWith(m proto.Message, wording Wording) []event.FieldError {
	if f := inspect(m, MaxCommandDepth); f != nil {
		return wording.ofUnusable(*f)
	}

	violations, err := findViolations(m, nil)
	if err != nil {
		return wording.ofFailure(err)
	}

	return fieldErrors(m, violations, wording)
}

// IsRequired reports whether [Validate] rejects every message that omits the field, because a rule of the field refuses
// its empty value. Rules of the whole message are ignored, because they can depend on other fields.
func IsRequired(field protoreflect.FieldDescriptor) bool {
	if !proto.HasExtension(field.Options(), validate.E_Field) {
		return false
	}

	onlyThisField := func(_ protoreflect.Message, d protoreflect.Descriptor) bool { return d == field }
	violations, err := findViolations(dynamicpb.NewMessage(field.ContainingMessage()), onlyThisField)
	return err != nil || len(violations) > 0 // Validate also rejects a message whose rules cannot be evaluated.
}

// findViolations returns the rules that m violates. If filter is not nil, it selects the rules. An error means that the
// rules could not be evaluated.
func findViolations(m proto.Message, filter protovalidate.FilterFunc) ([]*protovalidate.Violation, error) {
	v, err := validator()
	if err != nil {
		return nil, err
	}

	// Most commands are valid, so the first pass stops at the first error. If it finds one, a second pass collects all
	// errors. The second pass is limited, because the command may come from an attacker.
	options := []protovalidate.ValidationOption{protovalidate.WithFailFast()}
	if filter != nil {
		options = append(options, protovalidate.WithFilter(filter))
	}

	err = v.Validate(m, options...)
	if err == nil {
		return nil, nil
	}

	checks := 0
	bounded := protovalidate.FilterFunc(func(message protoreflect.Message, descriptor protoreflect.Descriptor) bool {
		checks++
		return checks <= maxChecks && (filter == nil || filter(message, descriptor))
	})
	if all := v.Validate(m, protovalidate.WithFilter(bounded)); all != nil {
		err = all
	}

	var invalid *protovalidate.ValidationError
	if !errors.As(err, &invalid) {
		return nil, err
	}

	return invalid.Violations, nil
}

// fieldErrors describes the first violations.
func fieldErrors(m proto.Message, violations []*protovalidate.Violation, wording Wording) []event.FieldError {
	var found []event.FieldError
	for _, violation := range violations[:min(len(violations), maxFieldErrors)] {
		found = append(found, event.FieldError{
			Field:   jsonPath(m.ProtoReflect().Descriptor(), violation.Proto.GetField(), wording),
			Message: wording.ofViolation(m.ProtoReflect().Descriptor(), violation),
		})
	}

	return found
}

// CheckRules returns an error if the validation rules of m's type, or of a message type that it contains, do not
// compile, for example because of a mistake in a CEL expression. Validate rejects every message that such a rule
// applies to. The content of m does not matter.
func CheckRules(m proto.Message) error {
	return checkRules(m.ProtoReflect(), map[protoreflect.FullName]bool{})
}

func checkRules(m protoreflect.Message, checked map[protoreflect.FullName]bool) error {
	name := m.Descriptor().FullName()
	if checked[name] {
		return nil
	}

	checked[name] = true

	v, err := validator()
	if err != nil {
		return err
	}

	if invalid, ok := errors.AsType[*protovalidate.CompilationError](v.Validate(m.New().Interface())); ok {
		return fmt.Errorf("the validation rules of %s do not compile: %w", name, invalid)
	}

	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		nested := fields.Get(i).Message()
		if nested == nil {
			continue
		}

		if err := checkRules(dynamicpb.NewMessage(nested), checked); err != nil {
			return err
		}
	}

	return nil
}

// jsonPath returns a field path with the names used in JSON.
func jsonPath(descriptor protoreflect.MessageDescriptor, fieldPath *validate.FieldPath, wording Wording) string {
	var b strings.Builder
	for i, element := range fieldPath.GetElements() {
		if i > 0 {
			b.WriteByte('.')
		}

		name := element.GetFieldName()
		if descriptor != nil {
			field := descriptor.Fields().ByNumber(protoreflect.FieldNumber(element.GetFieldNumber()))
			descriptor = nil
			if field != nil {
				name = field.JSONName()
				if field.IsMap() {
					field = field.MapValue()
				}

				descriptor = field.Message()
			}
		}

		b.WriteString(name)
		if wording == WithoutValues && element.HasSubscript() && !element.HasIndex() {
			b.WriteString(hiddenKey)
			continue
		}

		switch element.WhichSubscript() {
		case validate.FieldPathElement_Index_case:
			b.WriteString("[" + strconv.FormatUint(element.GetIndex(), 10) + "]")
		case validate.FieldPathElement_StringKey_case:
			b.WriteString("[" + strconv.Quote(element.GetStringKey()) + "]")
		case validate.FieldPathElement_IntKey_case:
			b.WriteString("[" + strconv.FormatInt(element.GetIntKey(), 10) + "]")
		case validate.FieldPathElement_UintKey_case:
			b.WriteString("[" + strconv.FormatUint(element.GetUintKey(), 10) + "]")
		case validate.FieldPathElement_BoolKey_case:
			b.WriteString("[" + strconv.FormatBool(element.GetBoolKey()) + "]")
		}
	}

	return b.String()
}

var simplerWording = strings.NewReplacer(
	"greater than or equal to", "at least",
	"less than or equal to", "at most",
	"must contain at least", "must have at least",
	"must contain no more than", "must have at most",
	"item(s)", "items",
)

// violationMessage returns the rule's message, with simpler wording for the standard rules.
func violationMessage(v *protovalidate.Violation) string {
	switch id := v.Proto.GetRuleId(); {
	case id == "required":
		return "is required"
	case (id == "string.min_len" || id == "repeated.min_items") && v.RuleValue.Uint() == 1:
		return "must not be empty"
	}

	if v.RuleDescriptor == nil {
		return v.Proto.GetMessage()
	}

	return simplerWording.Replace(v.Proto.GetMessage())
}
