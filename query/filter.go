package query

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
)

// Equal selects the rows whose field has the value. A repeated field must contain the value. Times cannot be compared
// for equality: use [AtLeast] and [AtMost].
func Equal(field string, value any) Option {
	if texts, _ := formatValueOrSlice(value); len(texts) > 1 {
		return repeatable(readoptions.FilterName, func(*readoptions.Options) error {
			return invalidOption("query.Equal(%q) takes one value; use query.In for several", field)
		})
	}

	return In(field, value)
}

// In selects the rows whose field has any of the values. A repeated field must contain at least one of the values.
//
// In takes 1 to 100 values, which can also be passed as a slice. An empty slice is an error, so that it cannot select
// all rows by accident.
func In(field string, values ...any) Option { return newFilter(field, readoptions.OpIn, values...) }

// AllOf selects the rows whose repeated field contains all of the values. It takes values in the same way as [In].
func AllOf(field string, values ...any) Option {
	return newFilter(field, readoptions.OpAllOf, values...)
}

// AtLeast selects the rows whose number, amount or time is greater than or equal to the value.
func AtLeast(field string, value any) Option { return newFilter(field, readoptions.OpAtLeast, value) }

// AtMost selects the rows whose number, amount or time is less than or equal to the value. A date includes the whole
// day.
func AtMost(field string, value any) Option { return newFilter(field, readoptions.OpAtMost, value) }

// EarlierThan selects the rows whose time is earlier than the value, which is a time or a date.
func EarlierThan(field string, value any) Option {
	return newFilter(field, readoptions.OpEarlierThan, value)
}

// Not selects exactly the rows that the filter does not select. For example, Not(In("tags", "red", "blue")) selects
// the rows that have neither tag, including rows without any tags.
//
// PostgreSQL cannot use the field's index for Not. On a large list, combine Not with another filter.
func Not(filter Option) Option {
	inner := hidden.Get(filter)
	return repeatable(readoptions.FilterName, func(o *readoptions.Options) error {
		if inner.Name != readoptions.FilterName {
			return invalidOption("query.Not needs a filter, such as query.Equal")
		}

		if err := inner.Set(o); err != nil {
			return err
		}

		added := &o.Filters[len(o.Filters)-1]
		added.Negated = !added.Negated
		return nil
	})
}

func newFilter(field string, operator readoptions.Operator, values ...any) Option {
	texts, err := formatValues(values)
	return repeatable(readoptions.FilterName, func(o *readoptions.Options) error {
		if err != nil {
			return invalidOption("the filter on %q %v", field, err)
		}

		o.Filters = append(o.Filters, readoptions.Filter{Field: field, Operator: operator, Values: texts})
		return nil
	})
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
		return codec.Word(typed), nil
	}

	kind := reflect.ValueOf(value).Kind()
	isBoolOrNumber := kind >= reflect.Bool && kind <= reflect.Float64
	if kind != reflect.String && !isBoolOrNumber {
		return "", fmt.Errorf("takes strings, numbers, bools, times or enums, not %T", value)
	}

	if kind == reflect.Float32 || kind == reflect.Float64 {
		// fmt would write a million as 1e+06, which is neither an integer nor an amount of money.
		number := reflect.ValueOf(value)
		return strconv.FormatFloat(number.Float(), 'f', -1, number.Type().Bits()), nil
	}

	return fmt.Sprint(value), nil
}
