package readstore

import (
	"fmt"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
)

// Condition compares a field of the list with values.
type Condition struct {
	Field listing.Field
	// Compare is =, >=, <= or <. A time that is not set meets no condition; other fields count as their zero value.
	Compare string
	// Values are strings for texts, enums, integers and money, or else of the type float64, bool or time.Time. There is
	// one, or with "=" at least one, of which the field must have any.
	Values []any
	// All requires a repeated field to contain all of the Values. Compare must be "=".
	All bool
	// Negated selects exactly the rows that the condition would not select otherwise.
	Negated bool
}

// add adds the condition to a WHERE clause.
func (c Condition) add(w *where) {
	first := len(w.conditions)
	if c.All {
		for _, value := range c.Values {
			Condition{Field: c.Field, Compare: c.Compare, Values: []any{value}}.addComparison(w)
		}
	} else {
		c.addComparison(w)
	}

	if c.Negated {
		// NOT would also exclude the rows for which the comparison is NULL.
		negation := "(" + strings.Join(w.conditions[first:], " AND ") + ") IS NOT TRUE"
		w.conditions = append(w.conditions[:first], negation)
	}
}

// addComparison adds the condition, but ignores All and Negated. It uses the same expression as the field's index.
func (c Condition) addComparison(w *where) {
	f, texts := c.Field, make([]string, len(c.Values))
	for i, v := range c.Values {
		switch t, isTime := v.(time.Time); {
		case f.Repeated:
			texts[i] = "[" + f.Element(fmt.Sprint(v)) + "]"
		case isTime:
			texts[i] = listing.FormatTime(t)
		case f.Kind == listing.Enum:
			texts[i] = fmt.Sprint(f.Number(fmt.Sprint(v)))
		default:
			texts[i] = fmt.Sprint(v)
		}
	}

	if f.IgnoreCase {
		c.addCaseless(w)
		return
	}

	if f.Repeated {
		w.add(f.Elements()+" @> ANY (?::text[]::jsonb[])", texts)
		return
	}

	// PostgreSQL reads IN with one value as =, for which the index also has the rows in order; an array would need a
	// sort.
	compare := func(column, value string) {
		args := make([]any, len(texts))
		operator := c.Compare
		for i := range args {
			args[i] = texts[i]
		}

		if operator == "=" {
			operator = "IN"
		}

		w.add(fmt.Sprintf("%s %s (%s)", column, operator, strings.Repeat(value+", ", len(args)-1)+value), args...)
	}
	column, cast := f.SQL()
	switch f.Kind {
	case listing.Text:
		compare(column, "left(?, "+listing.PrefixLength+")")
		column = f.UntruncatedSQL()
	case listing.Float:
		w.add(column + " <> 'NaN'") // PostgreSQL treats NaN as greater than all numbers
	case listing.Time:
		w.add(column+" > ?", "") // unset times sort before all others
	}

	compare(column, "?::text::"+cast)
}

// addCaseless adds the condition for a text that ignores case. Only a field that is not repeated has an index for it.
func (c Condition) addCaseless(w *where) {
	wanted := make([]string, len(c.Values))
	for i, v := range c.Values {
		// A value of only invisible characters must not find the rows in which the field is empty.
		wanted[i] = "nullif(" + w.arg(listing.CaselessValue(fmt.Sprint(v))) + "::text, '')"
	}

	in := " IN (" + strings.Join(wanted, ", ") + ")"

	if c.Field.Repeated {
		elements := "jsonb_array_elements_text(" + c.Field.Elements() + ") AS element"
		w.add("EXISTS (SELECT FROM " + elements + " WHERE " + listing.Caseless("element") + in + ")")
		return
	}

	w.add(listing.Caseless(c.Field.UntruncatedSQL()) + in)
}
