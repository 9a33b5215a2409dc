// Package timetext parses the times that users write. A text is a time in RFC 3339, or a date such as 2026-01-31, which
// stands for that whole day in UTC (docs/guides/history.md). All results are in UTC.
package timetext

import (
	"fmt"
	"time"
)

// Span returns the first and the last instant that a text stands for. They are equal for a time. The last instant of a
// date is its last microsecond, because events and read models have no finer times.
func Span(text string) (first, last time.Time, err error) {
	first, err = time.Parse(time.RFC3339, text)
	first, last = first.UTC(), first.UTC()
	if err != nil {
		first, err = time.Parse(time.DateOnly, text)
		last = first.AddDate(0, 0, 1).Add(-time.Microsecond)
	}

	if err != nil || first.Year() < 1 || first.Year() > 9999 {
		return time.Time{}, time.Time{}, fmt.Errorf(
			"%.64q is not a time such as 2026-01-31T12:00:00Z, or a date such as 2026-01-31", text)
	}

	return first, last, nil
}

// Start returns the first instant of a text. It is for a lower limit, for an exclusive upper limit ("before"), and for
// the time at which something happens. It refuses the zero time, which callers use for "not set".
func Start(text string) (time.Time, error) {
	first, _, err := Span(text)
	if err != nil {
		return time.Time{}, err
	}

	return refuseZero(text, first)
}

// End is like [Start], but returns the last instant. It is for an inclusive upper limit, such as the time of a state.
func End(text string) (time.Time, error) {
	_, last, err := Span(text)
	if err != nil {
		return time.Time{}, err
	}

	return refuseZero(text, last)
}

func refuseZero(text string, t time.Time) (time.Time, error) {
	if t.Truncate(time.Microsecond).IsZero() {
		return time.Time{}, fmt.Errorf("%.64q is not a time after the first moment of the year 1", text)
	}

	return t, nil
}

// Time is a field of a JSON request that accepts a date, too, as its first instant.
type Time time.Time

// IsZero lets the option omitzero leave out a Time that is not set.
func (t Time) IsZero() bool { return time.Time(t).IsZero() }

// MarshalText implements encoding.TextMarshaler.
func (t Time) MarshalText() ([]byte, error) { return time.Time(t).MarshalText() }

// UnmarshalText implements encoding.TextUnmarshaler. It accepts the zero time, which Go clients send for "not set".
func (t *Time) UnmarshalText(text []byte) error {
	first, _, err := Span(string(text))
	*t = Time(first)
	return err
}
