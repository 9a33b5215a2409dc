package results

import (
	"math"
	"regexp"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/experiments/internal/plancheck"
)

// numbers calls f with the JSON path, such as "total.amount", and the decimal value of every number in a message.
// These are the fields that plancheck.Numbers returns.
func numbers(m protoreflect.Message, path string, f func(field, number string)) {
	m.Range(func(d protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		name := path + d.JSONName()
		switch {
		case d.IsList() || d.IsMap():
		case d.Message() != nil:
			if d.Message().ParentFile().Package() != "google.protobuf" {
				numbers(v.Message(), name+".", f)
			}
		case plancheck.IsNumber(d):
			if n := number(d, v); n != "" {
				f(name, n)
			}
		}

		return true
	})
}

// number returns the value of a field as a decimal, or "" if it is not a number.
func number(d protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch d.Kind() {
	case protoreflect.BoolKind:
		if v.Bool() {
			return "1"
		}

		return "0"
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind, protoreflect.Int64Kind,
		protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		return strconv.FormatInt(v.Int(), 10)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return strconv.FormatUint(v.Uint(), 10)
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return decimal(v.Float())
	case protoreflect.StringKind:
		if s := v.String(); amount.MatchString(s) {
			return s
		}
	}

	return ""
}

var amount = regexp.MustCompile(`^-?[0-9]{1,18}(\.[0-9]{1,9})?$`)

// decimal formats a number for PostgreSQL's numeric. NaN and infinities count as zero, because they would spoil every
// sum.
func decimal(v float64) string {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return "0"
	}

	return strconv.FormatFloat(v, 'g', -1, 64)
}
