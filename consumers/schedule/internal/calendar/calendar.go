// Package calendar computes the occurrences of a cron expression in a time zone.
//
// An expression matches wall-clock times (expression.go). They are converted to instants as RFC 5545, 3.3.5 does:
//
//   - A skipped time is read with the offset from before the change. If the clock jumps from 02:00 to 03:00, the
//     occurrence of 02:30 is at 03:30. If the expression also matches 03:30, both are the same occurrence.
//   - A repeated time means its first instant.
//
// Unlike in RFC 5545, a skipped time stays on its date, because a daily job would otherwise miss one date and run twice
// on the next. If the clock jumps from 23:00 to 00:00, the occurrence of 23:30 is at 22:30.
//
// As in Vixie cron, an expression that matches every hour also occurs at the second instant of a repeated time.
// Otherwise a job for every five minutes would pause for an hour.
package calendar

import (
	"errors"
	"fmt"
	"strings"
	"time"
	_ "time/tzdata" // container images often have no time zone database
)

// Calendar is a cron expression in a time zone. It is immutable.
type Calendar struct {
	wallTimes expression
	location  *time.Location
}

const (
	day = 24 * time.Hour
	// allHours contains each hour of the day.
	allHours valueSet = 1<<24 - 1
)

// Parse returns the Calendar of an expression with five fields, in the time zone with the given IANA name.
func Parse(cron, zone string) (Calendar, error) {
	if zone == "" || zone == "Local" {
		return Calendar{}, errors.New(`the Location must name a time zone, such as "Europe/Berlin" or "UTC"`)
	}

	location, err := time.LoadLocation(zone)
	if err != nil {
		return Calendar{}, fmt.Errorf(`the Location %q is not a time zone such as "Europe/Berlin" or "UTC"`, zone)
	}

	if strings.Contains(cron, "TZ=") {
		return Calendar{}, fmt.Errorf("the cron expression %q must not contain a time zone: use Location", cron)
	}

	wallTimes, err := parseExpression(cron)
	if err != nil {
		return Calendar{}, fmt.Errorf("the cron expression %q is invalid: %w", cron, err)
	}

	return Calendar{wallTimes: wallTimes, location: location}, nil
}

// Location returns the time zone.
func (c Calendar) Location() *time.Location { return c.location }

// Next returns the first occurrence after the given time, in the Calendar's time zone.
func (c Calendar) Next(after time.Time) time.Time {
	// Near a change of the offset, wall-clock times and their instants are not in the same order. So the search begins
	// with the smaller offset, and continues until even the larger offset cannot result in an earlier instant.
	oldOffset, newOffset := c.offsetsAround(after)
	wall := after.UTC().Add(min(oldOffset, newOffset))
	var next time.Time
	for {
		wall = c.wallTimes.next(wall)
		for _, instant := range c.instantsOf(wall) {
			if instant.After(after) && (next.IsZero() || instant.Before(next)) {
				next = instant
			}
		}

		oldOffset, newOffset = c.offsetsAround(wall)
		earliestOfLater := wall.Add(-max(oldOffset, newOffset))
		if !next.IsZero() && !earliestOfLater.Before(next) {
			return next.In(c.location)
		}
	}
}

// instantsOf returns the instants at which a wall-clock time occurs.
func (c Calendar) instantsOf(wall time.Time) []time.Time {
	oldOffset, newOffset := c.offsetsAround(wall)
	withOld := wall.Add(-oldOffset)
	withNew := wall.Add(-newOffset)
	existsBeforeChange := c.offsetAt(withOld) == oldOffset
	existsAfterChange := c.offsetAt(withNew) == newOffset
	matchesEveryHour := c.wallTimes.hours == allHours
	isSkipped := !existsBeforeChange && !existsAfterChange
	switch {
	case isSkipped && !c.isOnDateOf(withOld, wall) && c.isOnDateOf(withNew, wall):
		return []time.Time{withNew}
	case existsBeforeChange && existsAfterChange && matchesEveryHour:
		return []time.Time{withOld, withNew}
	case existsAfterChange && !existsBeforeChange:
		return []time.Time{withNew}
	default:
		return []time.Time{withOld}
	}
}

// isOnDateOf reports whether an instant has the date of a wall-clock time.
func (c Calendar) isOnDateOf(instant, wall time.Time) bool {
	return instant.Add(c.offsetAt(instant)).Truncate(day).Equal(wall.Truncate(day))
}

// offsetsAround returns the zone's offsets from UTC a day before and a day after t. They differ only near a change.
func (c Calendar) offsetsAround(t time.Time) (before, after time.Duration) {
	return c.offsetAt(t.Add(-day)), c.offsetAt(t.Add(day))
}

func (c Calendar) offsetAt(t time.Time) time.Duration {
	_, seconds := t.In(c.location).Zone()
	return time.Duration(seconds) * time.Second
}
