package readstore

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
)

// Condition compares a field of the list with values.
type Condition struct {
	Field listing.Field
	// Compare is =, >=, <= or <. An unset time meets no condition. Other unset fields count as their zero value.
	Compare string
	// Values are strings for texts, enums, integers and money, and otherwise of the type float64, bool or time.Time.
	// With "=", there may be several values, and the field must equal one of them. Otherwise there is exactly one.
	Values []any
	// All requires a repeated field to contain all of the Values. Compare must be "=".
	All bool
	// Negated selects exactly the rows that the condition would not select otherwise.
	Negated bool
}

// add adds the condition to a WHERE clause.
func (c Condition) add(clause *where) {
	first := len(clause.conditions)
	if c.All {
		for _, value := range c.Values {
			Condition{Field: c.Field, Compare: c.Compare, Values: []any{value}}.addComparison(clause)
		}
	} else {
		c.addComparison(clause)
	}

	if c.Negated {
		// IS NOT TRUE also selects the rows for which the comparison is NULL. A plain NOT would exclude them.
		negation := "(" + strings.Join(clause.conditions[first:], " AND ") + ") IS NOT TRUE"
		clause.conditions = append(clause.conditions[:first], negation)
	}
}

// addComparison adds the condition, but ignores All and Negated. It uses the same expression as the field's index.
func (c Condition) addComparison(clause *where) {
	field := c.Field
	texts := make([]string, len(c.Values))
	for i, value := range c.Values {
		t, isTime := value.(time.Time)
		switch {
		case field.Repeated:
			texts[i] = "[" + field.Element(fmt.Sprint(value)) + "]"
		case isTime:
			texts[i] = listing.FormatTime(t)
		case field.Kind == listing.Enum:
			texts[i] = fmt.Sprint(field.Number(fmt.Sprint(value)))
		default:
			texts[i] = fmt.Sprint(value)
		}
	}

	if field.IgnoreCase {
		c.addCaseless(clause)
		return
	}

	if field.Repeated {
		clause.add(field.Elements()+" @> ANY (?::text[]::jsonb[])", texts)
		return
	}

	// Use IN instead of "= ANY (array)". PostgreSQL treats IN with one value as =, and then reads the rows from the
	// index in sorted order. With an array, it would have to sort them.
	operator := c.Compare
	if operator == "=" {
		operator = "IN"
	}

	args := make([]any, len(texts))
	for i, text := range texts {
		args[i] = text
	}

	compare := func(column, placeholder string) {
		placeholders := slices.Repeat([]string{placeholder}, len(args))
		clause.add(fmt.Sprintf("%s %s (%s)", column, operator, strings.Join(placeholders, ", ")), args...)
	}
	column, cast := field.SQL()
	switch field.Kind {
	case listing.Text:
		// The index contains only the beginning of the text. Compare that first, and the full text below.
		compare(column, "left(?, "+listing.PrefixLength+")")
		column = field.UntruncatedSQL()
	case listing.Float:
		clause.add(column + " <> 'NaN'") // PostgreSQL treats NaN as greater than all numbers
	case listing.Time:
		clause.add(column+" > ?", "") // unset times sort before all others
	}

	compare(column, "?::text::"+cast)
}

// addCaseless adds the condition for a text that ignores case. An index supports this condition only if the field is
// not repeated.
func (c Condition) addCaseless(clause *where) {
	wanted := make([]string, len(c.Values))
	for i, v := range c.Values {
		// A value of only invisible characters must not find the rows in which the field is empty.
		wanted[i] = "nullif(" + clause.arg(listing.CaselessValue(fmt.Sprint(v))) + "::text, '')"
	}

	in := " IN (" + strings.Join(wanted, ", ") + ")"

	if c.Field.Repeated {
		elements := "jsonb_array_elements_text(" + c.Field.Elements() + ") AS element"
		clause.add("EXISTS (SELECT FROM " + elements + " WHERE " + listing.Caseless("element") + in + ")")
		return
	}

	clause.add(listing.Caseless(c.Field.UntruncatedSQL()) + in)
}
