package calendar

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// expression is a parsed cron expression. docs/guides/schedules.md defines the dialect.
type expression struct {
	minutes, hours, days, months, weekdays valueSet
	// eitherDay is true if both day fields are restricted. As in POSIX, a date must then match only one of them.
	eitherDay bool
}

// valueSet has one bit for each value that a field matches.
type valueSet uint64

func (s valueSet) has(value int) bool { return s&(1<<value) != 0 }

// lastDay is the value that stands for L, the last day of the month, in expression.days.
const lastDay = 0

// field describes one of the five fields of an expression.
type field struct {
	name     string
	min, max int
	// names are the names of the values, beginning with min.
	names []string
}

var (
	minuteField = field{name: "minute", min: 0, max: 59}
	hourField   = field{name: "hour", min: 0, max: 23}
	dayField    = field{name: "day of month", min: 1, max: 31}
	monthField  = field{
		name: "month", min: 1, max: 12, names: strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec"),
	}
	// Both 0 and 7 are Sunday.
	weekdayField = field{name: "day of week", min: 0, max: 7, names: strings.Fields("sun mon tue wed thu fri sat")}
)

var macros = map[string]string{
	"@hourly":   "0 * * * *",
	"@daily":    "0 0 * * *",
	"@midnight": "0 0 * * *",
	"@weekly":   "0 0 * * 0",
	"@monthly":  "0 0 1 * *",
	"@yearly":   "0 0 1 1 *",
	"@annually": "0 0 1 1 *",
}

// parseExpression parses five fields or a macro. The result matches at least one date in any eight years.
func parseExpression(text string) (expression, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	if strings.HasPrefix(text, "@") {
		if text = macros[text]; text == "" {
			return expression{}, errors.New("the macros are @hourly, @daily, @weekly, @monthly and @yearly; for an " +
				`interval, write fixed times such as "*/5 * * * *"`)
		}
	}

	texts := strings.Fields(text)
	if len(texts) != 5 {
		return expression{}, fmt.Errorf("it has %d fields instead of 5: minute, hour, day of month, month and day of "+
			`week, such as "30 2 * * *"`, len(texts))
	}

	var sets [5]valueSet
	for i, f := range []*field{&minuteField, &hourField, &dayField, &monthField, &weekdayField} {
		var err error
		if sets[i], err = f.parseList(texts[i]); err != nil {
			return expression{}, fmt.Errorf("the %s %q: %w", f.name, texts[i], err)
		}
	}

	parsed := expression{minutes: sets[0], hours: sets[1], days: sets[2], months: sets[3], weekdays: sets[4]}
	if parsed.weekdays.has(weekdayField.max) {
		parsed.weekdays |= 1 << time.Sunday
	}

	days, weekdays := texts[2], texts[4]
	parsed.eitherDay = !isWildcard(days) && !isWildcard(weekdays)
	// Vixie cron would require both fields to match, and most libraries only one.
	if parsed.eitherDay && strings.ContainsAny(days+weekdays, "*?") {
		return expression{}, errors.New("it is ambiguous, because both day fields are restricted and one contains *; " +
			"write a range such as 1-31/2 to run on the days that match either field")
	}

	if !parsed.hasDayInMonths() {
		return expression{}, errors.New("it matches no date, because none of its months has such a day; L is the " +
			"last day of a month")
	}

	return parsed, nil
}

// isWildcard reports whether the text of a day field does not restrict the days.
func isWildcard(text string) bool { return text == "*" || text == "*/1" || text == "?" }

// parseList parses a field: a list of ranges, separated by commas.
func (f *field) parseList(text string) (valueSet, error) {
	var set valueSet
	for item := range strings.SplitSeq(text, ",") {
		if f == &dayField && item == "l" {
			set |= 1 << lastDay
			continue
		}

		span, stepText, hasStep := strings.Cut(item, "/")
		first, last, err := f.parseRange(span, hasStep)
		if err != nil {
			return 0, err
		}

		step := 1
		if hasStep {
			// A larger step, such as */90 for minutes, would not result in the interval that it suggests.
			steps := field{min: 1, max: f.lastDistinct() - f.min + 1}
			if step, err = steps.parseValue(stepText); err != nil {
				return 0, fmt.Errorf("its step: %w", err)
			}
		}

		for value := first; value <= last; value += step {
			set |= 1 << value
		}
	}

	return set, nil
}

// parseRange parses a wildcard, a value, or two values with a dash. A value with a step begins an open range.
func (f *field) parseRange(text string, hasStep bool) (first, last int, err error) {
	if text == "*" || text == "?" {
		return f.min, f.lastDistinct(), nil
	}

	firstText, lastText, hasLast := strings.Cut(text, "-")
	if first, err = f.parseValue(firstText); err != nil {
		return 0, 0, err
	}

	if !hasLast && hasStep {
		return first, max(first, f.lastDistinct()), nil
	}

	if !hasLast {
		return first, first, nil
	}

	if last, err = f.parseValue(lastText); err != nil {
		return 0, 0, err
	}

	if f == &weekdayField && last == int(time.Sunday) && first != last { // such as fri-sun
		last = f.max
	}

	if last < first {
		return 0, 0, fmt.Errorf("the range %s ends before it begins; write two ranges", text)
	}

	return first, last, nil
}

// lastDistinct returns the value at which an open range ends.
func (f *field) lastDistinct() int {
	if f == &weekdayField {
		return int(time.Saturday)
	}

	return f.max
}

// parseValue parses a number or a name.
func (f *field) parseValue(text string) (int, error) {
	if i := slices.Index(f.names, text); i >= 0 {
		return f.min + i, nil
	}

	if text == "" {
		return 0, errors.New("a value is missing")
	}

	value, err := strconv.ParseUint(text, 10, 8)
	if err != nil || int(value) < f.min || int(value) > f.max {
		return 0, fmt.Errorf("%q is not a value from %d to %d", text, f.min, f.max)
	}

	return int(value), nil
}

// hasDayInMonths reports whether one of the days of the month exists in one of the months.
func (e *expression) hasDayInMonths() bool {
	const leapYear = 2000
	for t := time.Date(leapYear, 1, 1, 0, 0, 0, 0, time.UTC); t.Year() == leapYear; t = t.Add(day) {
		if e.months.has(int(t.Month())) && e.matchesDayOfMonth(t) {
			return true
		}
	}

	return false
}

func (e *expression) matchesDayOfMonth(t time.Time) bool {
	return e.days.has(t.Day()) || e.days.has(lastDay) && t.AddDate(0, 0, 1).Day() == 1
}

func (e *expression) matchesDate(t time.Time) bool {
	if !e.months.has(int(t.Month())) {
		return false
	}

	if e.eitherDay {
		return e.matchesDayOfMonth(t) || e.weekdays.has(int(t.Weekday()))
	}

	return e.matchesDayOfMonth(t) && e.weekdays.has(int(t.Weekday()))
}

// next returns the first matching wall-clock time after wall. Both are represented in UTC.
func (e *expression) next(wall time.Time) time.Time {
	wall = wall.Truncate(time.Minute).Add(time.Minute)
	for {
		switch {
		case !e.matchesDate(wall):
			wall = wall.Truncate(day).Add(day)
		case !e.hours.has(wall.Hour()):
			wall = wall.Truncate(time.Hour).Add(time.Hour)
		case !e.minutes.has(wall.Minute()):
			wall = wall.Add(time.Minute)
		default:
			return wall
		}
	}
}
