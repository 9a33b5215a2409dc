package readstore

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// Condition compares a field of the list with values.
type Condition struct {
	Field listing.Field
	// Compare is =, >=, <= or <. An unset time meets no condition. Other unset fields count as their zero value.
	Compare string
	// Values are strings for texts, enums, integers, decimals, dates and money, and otherwise of the type float64, bool
	// or time.Time. With "=", there may be several values, and the field must equal one of them. Otherwise there is
	// exactly one.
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

// hashParts returns the condition's part of the fingerprint of a cursor.
func (c Condition) hashParts() []any {
	parts := append([]any{c.Field.Name, c.Compare, len(c.Values)}, c.Values...)
	if c.All || c.Negated { // Only then, so that the fingerprints of queries without the flags do not change.
		parts = append(parts, c.All, c.Negated)
	}

	return parts
}

// needsOwnPlan reports whether PostgreSQL can only guess the number of matches without knowing the Values.
func (c Condition) needsOwnPlan() bool { return c.Compare != "=" || c.Field.Repeated }

// addComparison adds the condition, but ignores All and Negated. It uses the same expression as the field's index.
func (c Condition) addComparison(clause *where) {
	field := c.Field
	if field.IgnoreCase {
		c.addCaseless(clause)
		return
	}

	if field.Repeated {
		arrays := make([]string, len(c.Values))
		for i, value := range c.Values {
			arrays[i] = "[" + field.Element(fmt.Sprint(value)) + "]"
		}

		clause.add(field.Elements()+" @> ANY (?::text[]::jsonb[])", arrays)
		return
	}

	if words := c.enumWords(); words != nil {
		clause.add(c.comparison(field.UntruncatedSQL(), words))
		return
	}

	column, cast := field.SQL()
	operands := make([]string, len(c.Values))
	for i, value := range c.Values {
		operands[i] = c.operand(clause, value, cast)
	}

	if field.Kind == listing.Float {
		clause.add(column + " <> 'NaN'") // PostgreSQL treats NaN as greater than all numbers
	}

	isLong := func(value any) bool { return len(fmt.Sprint(value)) >= listing.PrefixLength }
	if field.IsTruncated() && (c.Compare != "=" || slices.ContainsFunc(c.Values, isLong)) {
		// The index contains only the beginning of the text, so the full text must be compared, too.
		clause.add(c.comparison(field.UntruncatedSQL(), operands))
		for i, operand := range operands {
			operands[i] = listing.Prefix(operand)
		}
	}

	clause.add(c.comparison(column, operands))
}

// enumWords returns the words of the Values in SQL, if the condition is that an enum equals defined values. Words are
// compared faster than numbers, because the rows contain words.
func (c Condition) enumWords() (words []string) {
	if c.Field.Kind != listing.Enum || c.Compare != "=" {
		return nil
	}

	for _, value := range c.Values {
		word := c.Field.Word(fmt.Sprint(value)) // a name from the schema, which needs no escaping
		if word == "" {
			return nil
		}

		words = append(words, "'"+word+"'")
	}

	return words
}

// operand returns a value in SQL. Enums and bools are constants, so that a rare value and a frequent one each have
// their own cached plan.
func (c Condition) operand(clause *where, value any, cast string) string {
	if c.Field.Kind == listing.Enum {
		return strconv.Itoa(int(c.Field.Number(fmt.Sprint(value))))
	}

	switch value := value.(type) {
	case bool:
		return strconv.FormatBool(value)
	case time.Time:
		return clause.arg(value.Truncate(time.Microsecond)) + "::timestamptz"
	default:
		return clause.arg(fmt.Sprint(value)) + "::text::" + cast
	}
}

// comparison uses IN instead of "= ANY (array)". PostgreSQL treats IN with one value as =, and then reads the rows from
// the index in sorted order. With an array, it would have to sort them.
func (c Condition) comparison(column string, operands []string) string {
	operator := c.Compare
	if operator == "=" {
		operator = "IN"
	}

	return column + " " + operator + " (" + strings.Join(operands, ", ") + ")"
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
