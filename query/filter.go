package query

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/schemas"
)

// Filter is an [Option] that selects the rows of a list by one field. A row must match all filters of a read. Create
// filters with [Equal], [In], [AllOf], [AtLeast], [AtMost], [Before] and [Not].
//
// The field must be one of those passed to cqrsflow.List. Use its JSON name, such as "serialNumber" or "address.city".
//
// A value is a string, a number, a bool, a time.Time, a Timestamp or an enum. A string can also contain the name of an
// enum value ("shipped"), an amount of money ("11.77"), or a date in UTC ("2026-01-31"). If a field or a value is
// invalid, the read returns event.ErrInvalid.
//
// An unset field counts as its zero value. The exception is an unset time, which matches only filters made by [Not].
type Filter struct {
	// Field is the JSON name of the field.
	Field string
	// Operator is the comparison between the field and Values.
	Operator Operator
	// Values are the operands, formatted as text.
	Values []string
	// Negated reports whether the filter selects the rows that do not match the comparison.
	Negated bool

	err error
}

// Operator is the comparison that a [Filter] makes.
type Operator int

// The operators of filters. Each operator belongs to the function with the same name, and [Equal] uses OpIn.
const (
	OpIn Operator = iota + 1
	OpAllOf
	OpAtLeast
	OpAtMost
	OpBefore
)

// Equal selects the rows whose field has the value. A repeated field must contain the value. Times cannot be compared
// for equality: use [AtLeast] and [AtMost].
func Equal(field string, value any) Filter {
	filter := newFilter(field, OpIn, value)
	if len(filter.Values) > 1 {
		filter.err = invalidOption("query.Equal(%q) takes one value; use query.In for several", field)
	}

	return filter
}

// In selects the rows whose field has any of the values. A repeated field must contain at least one of the values.
//
// In takes 1 to 100 values, which can also be passed as a slice. An empty slice is an error, so that it cannot select
// all rows by accident.
func In(field string, values ...any) Filter { return newFilter(field, OpIn, values...) }

// AllOf selects the rows whose repeated field contains all of the values. It takes values in the same way as [In].
func AllOf(field string, values ...any) Filter { return newFilter(field, OpAllOf, values...) }

// AtLeast selects the rows whose number, amount or time is greater than or equal to the value.
func AtLeast(field string, value any) Filter { return newFilter(field, OpAtLeast, value) }

// AtMost selects the rows whose number, amount or time is less than or equal to the value. A date includes the whole
// day.
func AtMost(field string, value any) Filter { return newFilter(field, OpAtMost, value) }

// Before selects the rows whose time is earlier than the value, which is a time or a date.
func Before(field string, value any) Filter { return newFilter(field, OpBefore, value) }

// Not selects exactly the rows that the filter does not select. For example, Not(In("tags", "red", "blue")) selects
// the rows that have neither tag, including rows without any tags.
//
// PostgreSQL cannot use the field's index for Not. On a large list, combine Not with another filter.
func Not(filter Filter) Filter {
	filter.Negated = !filter.Negated
	return filter
}

func newFilter(field string, operator Operator, values ...any) Filter {
	filter := Filter{Field: field, Operator: operator}
	texts, err := formatValues(values)
	if err != nil {
		filter.err = invalidOption("the filter on %q %v", field, err)
		return filter
	}

	filter.Values = texts
	return filter
}

func (f Filter) apply(o *Options) error {
	o.Names = append(o.Names, "Filter")
	o.Filters = append(o.Filters, f)
	return f.err
}

// formatValues formats values as text. It replaces each slice with its elements.
func formatValues(values []any) ([]string, error) {
	if len(values) == 0 {
		return nil, errors.New("has no values")
	}

	var texts []string
	for _, value := range values {
		formatted, err := formatValueOrSlice(value)
		if err != nil {
			return nil, err
		}

		texts = append(texts, formatted...)
	}

	return texts, nil
}

func formatValueOrSlice(value any) ([]string, error) {
	slice := reflect.ValueOf(value)
	if slice.Kind() != reflect.Slice || slice.Type().Elem().Kind() == reflect.Uint8 {
		text, err := formatValue(value)
		return []string{text}, err
	}

	elements := make([]any, slice.Len())
	for i := range elements {
		elements[i] = slice.Index(i).Interface()
	}

	return formatValues(elements)
}

func formatValue(value any) (string, error) {
	switch typed := value.(type) {
	case time.Time:
		return typed.UTC().Format(time.RFC3339Nano), nil
	case *timestamppb.Timestamp:
		return formatValue(typed.AsTime())
	case protoreflect.Enum:
		return schemas.Word(typed), nil
	}

	kind := reflect.ValueOf(value).Kind()
	isBoolOrNumber := kind >= reflect.Bool && kind <= reflect.Float64
	if kind != reflect.String && !isBoolOrNumber {
		return "", fmt.Errorf("takes strings, numbers, bools, times or enums, not %T", value)
	}

	return fmt.Sprint(value), nil
}
