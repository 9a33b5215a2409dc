package service

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// maxTotalValues is the maximum number of values in all filters of a query.
const maxTotalValues = 1000

// Conditions validates filters and converts them to conditions. Its errors are of the type *readoptions.ArgumentError.
func (l List) Conditions(filters []readoptions.Filter) ([]readstore.Condition, error) {
	return conditionsOf(filters, l.field)
}

func conditionsOf(
	filters []readoptions.Filter, find func(name string) (listing.Field, error),
) ([]readstore.Condition, error) {
	var conditions []readstore.Condition
	totalValues := 0
	for _, filter := range filters {
		field, err := find(filter.Field)
		if err != nil {
			return nil, err
		}

		condition, err := NewCondition(field, filter)
		if err != nil {
			return nil, invalidArgument(filter.Field, "%v", err)
		}

		totalValues += len(filter.Values)
		if totalValues > maxTotalValues {
			return nil, invalidArgument(filter.Field, "the filters have more than %d values together", maxTotalValues)
		}

		conditions = append(conditions, condition)
	}

	return conditions, nil
}

// NewCondition validates a filter on a field and converts it to a condition. The text of an error is written for the
// caller, and does not name the field.
func NewCondition(field listing.Field, filter readoptions.Filter) (readstore.Condition, error) {
	compare, err := comparison(field, filter.Operator)
	if err != nil {
		return readstore.Condition{}, err
	}

	count := len(filter.Values)
	switch {
	case count == 0:
		return readstore.Condition{}, errors.New("it has no values")
	case count > reads.MaxValues:
		return readstore.Condition{}, fmt.Errorf("it has %d values; at most %d are allowed", count, reads.MaxValues)
	case count > 1 && compare != "=":
		return readstore.Condition{}, errors.New("a bound takes only one value")
	}

	condition := readstore.Condition{
		Field:   field,
		Compare: compare,
		All:     filter.Operator == readoptions.OpAllOf,
		Negated: filter.Negated,
	}

	// The values are sorted so that a cursor remains valid if they are given in another order.
	for _, text := range slices.Sorted(slices.Values(filter.Values)) {
		value, err := parseOperand(field, filter.Operator, text)
		if err != nil {
			return readstore.Condition{}, err
		}

		condition.Values = append(condition.Values, value)
	}

	return condition, nil
}

// comparison returns the value of readstore.Condition.Compare for an operator, if the field supports the operator.
func comparison(field listing.Field, operator readoptions.Operator) (string, error) {
	isTime := field.Kind == listing.Time
	hasRanges := []listing.Kind{
		listing.Integer, listing.Float, listing.Money, listing.Decimal, listing.Time, listing.Date,
	}
	isOrdered := slices.Contains(hasRanges, field.Kind) && !field.Repeated

	switch operator {
	case readoptions.OpIn:
		if isTime {
			return "", errors.New("times cannot be compared for equality; use query.AtLeast and query.AtMost")
		}

		return "=", nil
	case readoptions.OpAllOf:
		if !field.Repeated {
			return "", errors.New("query.AllOf needs a repeated field")
		}

		return "=", nil
	case readoptions.OpAtLeast:
		if !isOrdered {
			return "", errors.New("query.AtLeast needs a number, an amount, a date or a time that is not repeated")
		}

		return ">=", nil
	case readoptions.OpAtMost:
		if !isOrdered {
			return "", errors.New("query.AtMost needs a number, an amount, a date or a time that is not repeated")
		}
		if isTime {
			return "<", nil // parseOperand returns the exclusive end of the day or microsecond
		}

		return "<=", nil
	case readoptions.OpEarlierThan:
		if !isTime && field.Kind != listing.Date {
			return "", errors.New("query.EarlierThan needs a time or a date")
		}

		return "<", nil
	}

	return "", errors.New("the filter has no valid operator")
}

// parseOperand converts a value of a filter to the type that readstore.Condition needs for the field.
func parseOperand(field listing.Field, operator readoptions.Operator, text string) (any, error) {
	// An empty value is usually a mistake, such as an unset variable.
	if text == "" {
		return nil, errEmpty
	}

	switch field.Kind {
	case listing.Enum:
		return text, checkOneOf(text, listing.EnumWords(field.Schema.Enum()))
	case listing.Bool:
		return text == "true", checkOneOf(text, []string{"true", "false"})
	case listing.Integer:
		_, sqlType := field.SQL()
		return parseInteger(text, sqlType == "bigint")
	case listing.Decimal:
		return parseDecimal(text)
	case listing.Date:
		return parseDate(text)
	case listing.Float:
		return parseFloat(text)
	case listing.Money:
		return parseAmount(text)
	case listing.Time:
		start, end, err := parseTimeSpan(text)
		if operator == readoptions.OpAtMost {
			return end, err
		}

		return start, err
	}

	return text, reads.CheckText(text)
}
