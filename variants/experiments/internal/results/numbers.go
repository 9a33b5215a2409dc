package results

import (
	"math"
	"regexp"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/plancheck"
)

// forEachNumber calls visit with the JSON path, such as "total.amount", and the decimal value of every number in a
// message. These are the fields that plancheck.NumericFields returns.
func forEachNumber(message protoreflect.Message, path string, visit func(field, number string)) {
	message.Range(func(descriptor protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		if plancheck.IsExcluded(descriptor) {
			return true
		}

		name := path + descriptor.JSONName()
		switch {
		case descriptor.Message() != nil:
			if descriptor.Message().ParentFile().Package() != "google.protobuf" {
				forEachNumber(value.Message(), name+".", visit)
			}
		case plancheck.IsNumber(descriptor):
			if text := formatField(descriptor, value); text != "" {
				visit(name, text)
			}
		}

		return true
	})
}

// formatField returns the value of a field as a decimal, or "" if it is not a number.
func formatField(field protoreflect.FieldDescriptor, value protoreflect.Value) string {
	switch field.Kind() {
	case protoreflect.BoolKind:
		if value.Bool() {
			return "1"
		}

		return "0"
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind, protoreflect.Int64Kind,
		protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		return strconv.FormatInt(value.Int(), 10)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return strconv.FormatUint(value.Uint(), 10)
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return formatDecimal(value.Float())
	case protoreflect.StringKind:
		if s := value.String(); amountPattern.MatchString(s) {
			return s
		}
	}

	return ""
}

// amountPattern matches an amount of money, such as "12.50".
var amountPattern = regexp.MustCompile(`^-?[0-9]{1,18}(\.[0-9]{1,9})?$`)

// formatDecimal formats a number for PostgreSQL's numeric. NaN and infinities count as zero, because they would spoil
// every sum.
func formatDecimal(v float64) string {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return "0"
	}

	return strconv.FormatFloat(v, 'g', -1, 64)
}
