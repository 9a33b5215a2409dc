package pages

import (
	"fmt"
	"html/template"
	"math"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// formatTime formats a time in UTC, with milliseconds unless they are zero.
func formatTime(t time.Time) string {
	return strings.TrimSuffix(t.UTC().Format("2006-01-02 15:04:05.000"), ".000")
}

// timeHTML renders a time in UTC. The page's JavaScript replaces the text with the local time.
func timeHTML(t time.Time) template.HTML { return timeElement(t, formatTime(t)) }

// minuteHTML is like timeHTML, but omits the seconds.
func minuteHTML(t time.Time) template.HTML { return timeElement(t, t.UTC().Format("2006-01-02 15:04")) }

func timeElement(t time.Time, text string) template.HTML {
	element := `<time datetime="` + t.UTC().Format(time.RFC3339Nano) + `">` + text + `</time>`
	return template.HTML(element) //nolint:gosec // only formatted times are inserted
}

// parsePeriodEnd parses a time as users, browsers and the console write it. The time is in UTC unless it has an offset.
// The text stands for a period: a date is a whole day, and a time without seconds is a whole minute. The result is the
// last microsecond of that period, because a microsecond is the API's resolution.
func parsePeriodEnd(text string) (time.Time, error) {
	text = strings.Replace(strings.TrimSpace(text), " ", "T", 1)
	for layout, period := range map[string]time.Duration{
		time.DateOnly:         24 * time.Hour,
		"2006-01-02T15:04":    time.Minute,
		"2006-01-02T15:04:05": time.Second,
	} {
		for _, offset := range []string{"", "Z07:00"} {
			t, err := time.Parse(layout+offset, text)
			if err != nil {
				continue
			}

			// With a fraction of a second, the last digit determines the period: ".25" stands for 10 ms.
			if _, fraction, ok := strings.Cut(text, "."); ok {
				digits := len(fraction) - len(strings.TrimLeft(fraction, "0123456789"))
				precision := time.Second / time.Duration(math.Pow10(min(digits, 9)))
				period = max(time.Microsecond, precision)
			}

			return t.UTC().Add(period - time.Microsecond), nil
		}
	}

	return time.Time{}, fmt.Errorf("%q is not a time", text)
}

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
