package fields

import (
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// isDecimal reports whether the rules of a string field accept only decimal numbers, as those of Money's amount do.
// It tries some values, because a rule can be any regular expression or CEL.
func isDecimal(parent protoreflect.Message, field protoreflect.FieldDescriptor) bool {
	accepts := acceptedBy(parent, field)
	return accepts("12") && accepts("12.50") && !slices.ContainsFunc([]string{"12,50", "ab", "a1", "1.2.3"}, accepts)
}

// acceptedBy returns a function that reports whether the rules of a string field accept a text.
func acceptedBy(parent protoreflect.Message, field protoreflect.FieldDescriptor) func(string) bool {
	return func(text string) bool {
		probe := parent.New()
		probe.Set(field, protoreflect.ValueOfString(text))
		return !slices.ContainsFunc(codec.Validate(probe.Interface()), func(violation event.FieldError) bool {
			return violation.Field == field.JSONName()
		})
	}
}

// paddedCode matches a value such as 008.45, which is a code whose zeros matter rather than an amount.
var paddedCode = regexp.MustCompile(`^0\d+(\.\d+)?$`)

// decimalParser keeps the decimal places of a number, except for zeros that the field's rules would refuse. Databases
// export money as 12.5000.
func decimalParser(parent protoreflect.Message, field protoreflect.FieldDescriptor) parser {
	accepts := acceptedBy(parent, field)
	return func(row *table.Row, column string) protoreflect.Value {
		if text := row.Text(column); strings.HasPrefix(text, "0") && paddedCode.MatchString(text) {
			return protoreflect.ValueOfString(text)
		}

		decimal := row.Decimal(column)
		for hasSpareZero(decimal) && !accepts(decimal) {
			decimal = strings.TrimSuffix(decimal, "0")
		}

		return protoreflect.ValueOfString(decimal)
	}
}

// hasSpareZero reports whether a number ends with a zero after its second decimal place.
func hasSpareZero(decimal string) bool {
	_, fraction, _ := strings.Cut(decimal, ".")
	return len(fraction) > 2 && strings.HasSuffix(fraction, "0")
}
