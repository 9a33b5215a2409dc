package listing

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/tidwall/gjson"
)

// An aggregate may record any value in a google.type.Date or a google.type.Decimal. A list reads these types from its
// JSON, and treats an invalid value as unset. A table rejects it, because its sums in SQL would lack the row.

// decimalPattern matches the decimals that can be compared. It means the same in Go and in PostgreSQL.
const decimalPattern = `^[-+]{0,1}([0-9]{1,40}([.][0-9]{0,40}){0,1}|[.][0-9]{1,40})([eE][-+]{0,1}[0-9]{1,2}){0,1}$`

// IsDecimal reports whether a text is a number such as -20.50 or 1.5e3.
var IsDecimal = regexp.MustCompile(decimalPattern).MatchString

// decimalSQL returns the value of a Decimal in the state of a list.
func decimalSQL(name string) string {
	return fmt.Sprintf("CASE WHEN %[1]s ~ '%[2]s' THEN (%[1]s)::numeric END", stateText(name+".value"), decimalPattern)
}

// dateSQL is dateOf for a Date in the state of a list.
func dateSQL(name string) string {
	year := "(" + stateText(name+".year") + ")::integer"
	month := "coalesce((" + stateText(name+".month") + ")::integer, 1)"
	day := "coalesce((" + stateText(name+".day") + ")::integer, 1)"
	date := fmt.Sprintf("make_date(%s, %s, 1) + (%s - 1)", year, month, day)
	return fmt.Sprintf("CASE WHEN %[1]s BETWEEN 1 AND 9999 AND %[2]s BETWEEN 1 AND 12 AND %[3]s BETWEEN 1 AND 31 "+
		"THEN CASE WHEN date_part('day', %[4]s) = %[3]s THEN %[4]s END END", year, month, day, date)
}

// dateOf returns a Date in JSON as a text such as 2026-01-31. A month or a year stands for its first day.
func dateOf(date gjson.Result) (text string, isValid bool) {
	orFirst := func(name string) int64 {
		if number := date.Get(name).Int(); number != 0 {
			return number
		}

		return 1
	}

	year := date.Get("year").Int()
	text = fmt.Sprintf("%04d-%02d-%02d", year, orFirst("month"), orFirst("day"))
	_, err := time.Parse(time.DateOnly, text)
	return text, err == nil && year > 0
}

// CheckValueIn returns an error if the field has a number or a date in the JSON of a row that ValueIn cannot read. An
// empty number and a date without a year count as unset.
func (f Field) CheckValueIn(row gjson.Result) error {
	if f.Kind != Decimal && f.Kind != Money && f.Kind != Date {
		return nil
	}

	text, isSet := f.ValueIn(row)
	switch {
	case isSet || text == "" || f.Kind == Date && strings.HasPrefix(text, "0000"):
		return nil
	case f.Kind == Date:
		return fmt.Errorf("the field %s has the date %s, which does not exist", f.Name, text)
	default:
		return fmt.Errorf("the field %s has the value %.60q, which is not a number such as -20.50", f.Name, text)
	}
}
