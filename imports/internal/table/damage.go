package table

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// spreadsheetDigits is the number of digits that a spreadsheet keeps. It replaces the others by zeros.
const spreadsheetDigits = 15

// Showing more digits does not bring back those that a spreadsheet has lost.
var errRounded = errors.New("has probably been rounded by a spreadsheet; export the data from its source again, " +
	"and do not save it with a spreadsheet unless the column was opened as text")

// spreadsheetError matches what a spreadsheet shows in place of a value, such as #N/A, #REF! or Err:502.
var spreadsheetError = regexp.MustCompile(`^(#[¡¿]?\p{Lu}[\p{Lu}/.0]*[!?]|#\p{Lu}+/\p{Lu}+|#NV|#{4,}|Err:\d{3})$`)

// checkIntact returns why a text is probably not what the file's source had.
func (r *Row) checkIntact(c cell) error {
	isCSV := r.kinds == nil
	switch text := c.text; {
	case text == "" || r.file.opts.AsIs:
		return nil
	case strings.Contains(text, "\ufffd"):
		return errors.New("has a character that could not be decoded; check --encoding, or use --as-is to keep it")
	case isCSV && (text[0] == '#' || text[0] == 'E') && spreadsheetError.MatchString(text):
		return errors.New("is the error of a spreadsheet; correct it, or use --null if it means no value, " +
			"or --as-is if it is text")
	case isCSV:
		return r.checkDigits(c)
	default:
		return nil
	}
}

// checkDigits refuses a code such as 4.00638E+12, because different codes would be equal. It also refuses one that has
// only zeros after the digits that a spreadsheet keeps, unless another code of the column has more digits.
func (r *Row) checkDigits(c cell) error {
	isRounded := false
	if strings.Contains(c.text, "+") {
		n, ok := parseNumber(strings.ToUpper(c.text))
		isRounded = ok && n.isRounded
	} else if len(c.text) > spreadsheetDigits && isPadded(c.text) {
		e, err := r.file.evidenceOf(c.column)
		if err != nil {
			return fmt.Errorf("may be rounded, and its column cannot be read: %w", err)
		}

		isRounded = !e.hasLongCode
	}

	if isRounded {
		return fmt.Errorf("%w; use --as-is if it is right", errRounded)
	}

	return nil
}

// isLongCode reports whether a text is a number with more significant digits than a spreadsheet keeps.
func isLongCode(text string) bool {
	return isDigits(text) && len(strings.Trim(text, "0")) > spreadsheetDigits
}

// isPadded reports whether a long text is a number that a spreadsheet could have filled with zeros.
func isPadded(text string) bool {
	return isDigits(text) && text[0] != '0' && !isLongCode(text)
}

// placeholders are what databases and data frames write for a missing value.
var placeholders = []string{"NULL", "null", `\N`, "NaN", "nan", "N/A", "n/a", "None", "<NA>"}
