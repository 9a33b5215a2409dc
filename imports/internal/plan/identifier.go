package plan

import (
	"regexp"
	"strings"

	"github.com/cqrsflow/cqrsflow/imports/internal/table"
)

// IDFormat says how to read an ID that looks like a formatted number. With the empty format, it is an error.
type IDFormat string

// The formats of IDs.
const (
	IDsAreText    IDFormat = "text"
	IDsAreNumbers IDFormat = "numbers"
)

// formattedNumber matches a whole number as pandas writes it (10248.0), or a spreadsheet (10.248 or 10,248.00). Its
// first group is the integer part.
var formattedNumber = regexp.MustCompile(`^([1-9]\d{0,2}(?:[.,'’ \x{a0}\x{202f}]\d{3})+|0|[1-9]\d*)([.,]00?)?$`)

// read returns the ID for the text of a cell that identifies a row or a stream. Another spelling would be another row,
// which would take effect again. But 1.100 can also be the number of an account, so read does not guess.
func (f IDFormat) read(row *table.Row, column, text string) string {
	text = strings.TrimSpace(text)
	if f == IDsAreText || !strings.ContainsAny(text, ".,'’ \u00a0\u202f") {
		return text
	}

	match := formattedNumber.FindStringSubmatch(text)
	if match == nil {
		return text
	}

	digits := strings.Join(strings.FieldsFunc(match[1], func(r rune) bool { return r < '0' || r > '9' }), "")
	if f != IDsAreNumbers {
		row.Fail(column, "%q may be the ID %s in the format of a number; use --ids=numbers if it is, "+
			"or else --ids=text", text, digits)
	}

	return digits
}
