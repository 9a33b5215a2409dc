package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/terminal"
)

// countOf returns a number with a noun that has a regular plural: "1 event", "2 events".
func countOf(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}

	return fmt.Sprintf("%d %ss", n, noun)
}

// quoteBytes formats data that may be binary, so that each byte can be recognized.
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

// oneLine keeps foreign text within its line or cell.
func oneLine(text string) string { return terminal.OneLine(text) }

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
