package pages

import (
	"fmt"
	"html/template"
	"math"
	"net/http"
	"net/url"
	"strings"
	"time"
	_ "time/tzdata" // the container image has no zone files
)

// zoneCookie contains the name of the browser's time zone. The script sets it.
const zoneCookie = "cqrsflow-zone"

// zone is the time zone of a page. The page shows all times in it, and reads all times without an offset in it.
type zone struct{ *time.Location }

var utc = zone{time.UTC}

// zoneOf returns the browser's time zone, or UTC if that is unknown, as it is without JavaScript.
func zoneOf(r *http.Request) zone {
	cookie, err := r.Cookie(zoneCookie)
	if err != nil || cookie.Value == "Local" { // Local would be the server's zone.
		return utc
	}

	location, err := time.LoadLocation(cookie.Value)
	if err != nil {
		return utc
	}

	return zone{location}
}

// The layouts of times on a page, and in a time picker.
const (
	minuteLayout = "2006-01-02 15:04"
	exactLayout  = "2006-01-02 15:04:05.000"
	pickerLayout = "2006-01-02T15:04:05"
)

// format formats a time in the zone. It omits milliseconds that are zero.
func (z zone) format(t time.Time, layout string) string {
	return strings.TrimSuffix(t.In(z.Location).Format(layout), ".000")
}

// element renders a time. Its tooltip has the time in UTC, which logs and the API use.
func (z zone) element(t time.Time, layout string) template.HTML {
	attributes := `datetime="` + t.UTC().Format(time.RFC3339Nano) + `"`
	if z != utc {
		attributes += ` title="` + utc.format(t, layout) + ` UTC"`
	}

	element := "<time " + attributes + ">" + z.format(t, layout) + "</time>"
	return template.HTML(element) //nolint:gosec // only formatted times are inserted
}

// start returns the first instant of the period that a text stands for.
func (z zone) start(text string) (time.Time, error) {
	first, _, err := z.period(text)
	return first, err
}

// end returns the last microsecond of the period that a text stands for. The API has no finer times.
func (z zone) end(text string) (time.Time, error) {
	_, next, err := z.period(text)
	if err != nil {
		return time.Time{}, err
	}

	return next.Add(-time.Microsecond), nil
}

// period parses a time as users, browsers and the console write it. A date stands for a whole day, and a time without
// seconds for a whole minute. period returns the first instant of that period and of the next one, in UTC.
func (z zone) period(text string) (first, next time.Time, _ error) {
	text = strings.Replace(strings.TrimSpace(text), " ", "T", 1)
	for _, offset := range []string{"", "Z07:00"} {
		if day, err := time.Parse(time.DateOnly+offset, text); err == nil {
			if offset == "" {
				return z.midnight(day), z.midnight(day.AddDate(0, 0, 1)), nil
			}

			return day.UTC(), day.UTC().AddDate(0, 0, 1), nil
		}

		if t, err := time.ParseInLocation("2006-01-02T15:04"+offset, text, z.Location); err == nil {
			return t.UTC(), t.UTC().Add(time.Minute), nil
		}

		if t, err := time.ParseInLocation(pickerLayout+offset, text, z.Location); err == nil {
			return t.UTC(), t.UTC().Add(precisionOf(text)), nil
		}
	}

	return time.Time{}, time.Time{}, fmt.Errorf("%q is not a time", text)
}

// precisionOf returns the value of the last digit of a time with seconds: ".25" stands for 10 ms.
func precisionOf(text string) time.Duration {
	const maxDigits = 6
	_, fraction, _ := strings.Cut(text, ".")
	digits := len(fraction) - len(strings.TrimLeft(fraction, "0123456789"))
	return time.Second / time.Duration(math.Pow10(min(digits, maxDigits)))
}

// midnight returns the instant at which a date begins in the zone.
func (z zone) midnight(date time.Time) time.Time {
	t := time.Date(date.Year(), date.Month(), date.Day(), 0, 0, 0, 0, z.Location)
	if t.Day() != date.Day() { // Daylight saving time begins at midnight, so the day begins with that change.
		_, t = t.ZoneBounds()
	}

	return t.UTC()
}

// notATime is the error of a field whose text zone.period cannot parse.
const notATime = "must be a time such as 2026-01-31 or 2026-01-31 12:00"

// convertTimes replaces the times that a user has entered in some parameters with the instants that the API expects.
// parse is zone.start, or zone.end for an inclusive upper limit. The error is a problem that names the invalid field.
func convertTimes(params url.Values, parse func(string) (time.Time, error), names ...string) error {
	for _, name := range names {
		texts := params[name]
		params.Del(name) // The slice may be shared with the values that the page shows.
		for _, text := range texts {
			t, err := parse(text)
			if err != nil {
				return invalidField(name, notATime)
			}

			params.Add(name, t.Format(time.RFC3339Nano))
		}
	}

	return nil
}
