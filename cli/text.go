package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
)

// countOf returns a number with a noun that has a regular plural: "1 event", "2 events".
func countOf(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}

	return fmt.Sprintf("%d %ss", n, noun)
}

// quoteBytes formats foreign data so that it cannot control the terminal.
func quoteBytes(data []byte) string {
	if data == nil {
		return "null"
	}

	quoted := strconv.Quote(string(data))
	isPrintable := !slices.ContainsFunc([]rune(string(data)), func(r rune) bool { return !strconv.IsPrint(r) })
	if isPrintable && strconv.CanBackquote(string(data)) {
		return "`" + string(data) + "`" // JSON is easier to read without escapes
	}

	return quoted
}

// printable escapes the characters that could control the terminal, or break a table.
func printable(text string) string {
	var out strings.Builder
	for _, r := range text {
		if strconv.IsGraphic(r) {
			out.WriteRune(r)
		} else {
			out.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}

	return out.String()
}

// oneLine is like printable, but replaces each run of white space with one space.
func oneLine(text string) string { return printable(strings.Join(strings.Fields(text), " ")) }

// printRow prints a row of a table whose cells may contain foreign text. An empty cell is shown as "-".
func printRow(w io.Writer, cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		texts[i] = cmp.Or(oneLine(fmt.Sprint(cell)), "-")
		if moment, isTime := cell.(time.Time); isTime {
			texts[i] = moment.UTC().Format(time.RFC3339)
		}
	}

	fmt.Fprintln(w, strings.Join(texts, "\t"))
}
