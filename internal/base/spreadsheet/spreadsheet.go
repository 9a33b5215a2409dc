// Package spreadsheet keeps the texts in a CSV file from running as formulas, whichever separator a spreadsheet splits
// the file at.
package spreadsheet

import (
	"regexp"
	"strings"
)

// ByteOrderMark begins a file, because Excel needs it to recognize UTF-8.
const ByteOrderMark = "\ufeff"

// A formula can begin at the start of a cell, or after any character at which a spreadsheet may split it.
const formulaBoundary, formulaStart = `(^|[,;|\t\r\n])`, `([ "']*[-=+@＝＋－＠])`

var (
	escapable = regexp.MustCompile(formulaBoundary + formulaStart)
	escaped   = regexp.MustCompile(formulaBoundary + `'` + formulaStart)
)

// EscapeCell is like Escape, but keeps a negative number, except in the first cell of a line. There, a spreadsheet that
// does not split at the file's separator would read the number and the following cells as one formula.
func EscapeCell(text string, isFirst bool, isNumber func(string) bool) string {
	if !isFirst && strings.HasPrefix(text, "-") && isNumber(text) && Escape(text[1:]) == text[1:] {
		return text
	}

	return Escape(text)
}

// Escape puts an apostrophe before each text that a spreadsheet could run. One that already looks escaped gets another,
// so that Unescape restores every cell.
func Escape(text string) string {
	if !mayHaveFormula(text) {
		return text
	}

	return escapable.ReplaceAllString(text, "$1'$2")
}

// mayHaveFormula spares most cells the regular expression, including dates and IDs with dashes.
func mayHaveFormula(text string) bool {
	return text != "" && (strings.ContainsAny(text, ",;|\t\r\n") || !isLetterOrDigit(text[0]))
}

func isLetterOrDigit(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

// Unescape undoes Escape.
func Unescape(text string) string {
	if !strings.Contains(text, "'") {
		return text
	}

	return escaped.ReplaceAllString(text, "$1$2")
}
