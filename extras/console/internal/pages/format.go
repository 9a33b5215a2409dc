package pages

import (
	"fmt"
	"html/template"
	"math"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// formatDuration formats seconds, such as 1.2 s or 15 ms.
func formatDuration(seconds float64) string {
	switch {
	case seconds >= 100:
		return fmt.Sprintf("%.0f s", seconds)
	case seconds >= 1:
		return fmt.Sprintf("%.1f s", seconds)
	}

	return fmt.Sprintf("%.0f ms", math.Ceil(seconds*1000))
}

// formatCount formats a number with a noun that has a regular plural, such as "1,200 jobs".
func formatCount(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}

	return formatInteger(n) + " " + noun
}

// totalHTML renders a number, and says so if it is not exact.
func totalHTML(count operator.Count) template.HTML {
	text := formatInteger(count.Value)
	switch count.Precision {
	case operator.Estimated:
		text = `<span class="inexact">about</span> ` + text
	case operator.AtLeast:
		text = `<span class="inexact">at least</span> ` + text
	case operator.Exact:
	}

	return template.HTML(text) //nolint:gosec // only a formatted number is inserted
}

// formatRate formats a number per second.
func formatRate(n float64) string {
	const roundsToTen = 9.95 // only rates below 10 are shown with a decimal
	if n > 0 && n < roundsToTen {
		return fmt.Sprintf("%.1f/s", n)
	}

	return groupDigits(fmt.Sprintf("%.0f", n)) + "/s"
}
