package pages

import (
	"fmt"
	"html/template"
	"math"
	"strings"
	"time"
)

func clock(t time.Time) string {
	return strings.TrimSuffix(t.UTC().Format("2006-01-02 15:04:05.000"), ".000")
}

// at shows a time. The script replaces the text, which is in UTC, by the local time.
func at(t time.Time) template.HTML { return timeElement(t, clock(t)) }

// minute is at without seconds.
func minute(t time.Time) template.HTML { return timeElement(t, t.UTC().Format("2006-01-02 15:04")) }

func timeElement(t time.Time, text string) template.HTML {
	return template.HTML(`<time datetime="` + t.UTC().Format(time.RFC3339Nano) + `">` + text + `</time>`) //nolint:gosec // there are only digits in it
}

// moment parses a time as people, browsers and the console's own pages write it, in UTC unless it has an offset. It
// means the whole of what it names: a date its whole day, a time without seconds its whole minute. So moment returns
// the last microsecond of that, which the API knows nothing shorter than.
func moment(s string) (time.Time, error) {
	s = strings.Replace(strings.TrimSpace(s), " ", "T", 1)
	for layout, whole := range map[string]time.Duration{
		time.DateOnly:         24 * time.Hour,
		"2006-01-02T15:04":    time.Minute,
		"2006-01-02T15:04:05": time.Second,
	} {
		for _, offset := range []string{"", "Z07:00"} {
			t, err := time.Parse(layout+offset, s)
			if err != nil {
				continue
			}

			if _, fraction, ok := strings.Cut(s, "."); ok {
				digits := len(fraction) - len(strings.TrimLeft(fraction, "0123456789"))
				whole = max(time.Microsecond, time.Second/time.Duration(math.Pow10(min(digits, 9))))
			}

			return t.UTC().Add(whole - time.Microsecond), nil
		}
	}

	return time.Time{}, fmt.Errorf("%q is not a time", s)
}

// duration formats seconds, such as 1.2 s or 15 ms.
func duration(seconds float64) string {
	switch {
	case seconds >= 100:
		return fmt.Sprintf("%.0f s", seconds)
	case seconds >= 1:
		return fmt.Sprintf("%.1f s", seconds)
	}

	return fmt.Sprintf("%.0f ms", math.Ceil(seconds*1000))
}

// rate formats a number per second.
func rate(n float64) string {
	if n > 0 && n < 9.95 {
		return fmt.Sprintf("%.1f/s", n)
	}

	return grouped(fmt.Sprintf("%.0f", n)) + "/s"
}
