// Package calendar computes the occurrences of a cron expression in a time zone.
//
// The library robfig/cron parses the expression, and finds the matching wall-clock times. It is only used in UTC,
// because in other zones it omits the times that a change of daylight saving time skips, and returns the repeated times
// twice. This package converts wall-clock times to instants as RFC 5545, 3.3.5 does:
//
//   - A skipped time is read with the offset from before the change. If the clock jumps from 02:00 to 03:00, the
//     occurrence of 02:30 is at 03:30. If the expression also matches 03:30, both are the same occurrence.
//   - A repeated time means its first instant.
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

	"github.com/robfig/cron/v3"
)

// Calendar is a cron expression in a time zone. It is immutable.
type Calendar struct {
	wallTimes *cron.SpecSchedule
	location  *time.Location
}

// allHours has one bit for each hour of the day, like the field Hour of cron.SpecSchedule.
const allHours = 1<<24 - 1

// Parse returns the Calendar of an expression with five fields, in the time zone with the given IANA name.
func Parse(expression, zone string) (Calendar, error) {
	if zone == "" || zone == "Local" {
		return Calendar{}, errors.New(`the Location must name a time zone, such as "Europe/Berlin" or "UTC"`)
	}

	location, err := time.LoadLocation(zone)
	if err != nil {
		return Calendar{}, fmt.Errorf(`the Location %q is not a time zone such as "Europe/Berlin" or "UTC"`, zone)
	}

	if strings.Contains(expression, "TZ=") {
		return Calendar{}, fmt.Errorf("the cron expression %q must not contain a time zone: use Location", expression)
	}

	parsed, err := cron.ParseStandard(strings.TrimSpace(expression))
	if err != nil {
		return Calendar{}, fmt.Errorf("the cron expression %q is invalid: %w; its fields are minute (0-59), hour "+
			`(0-23), day of month (1-31), month (1-12) and day of week (0-6), such as "30 2 * * *"`, expression, err)
	}

	wallTimes, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return Calendar{}, fmt.Errorf(`the cron expression %q has no fixed times: write one such as "*/5 * * * *"`,
			expression)
	}

	// The library searches five years, which include a leap day from this date on.
	if wallTimes.Next(time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return Calendar{}, fmt.Errorf("the cron expression %q matches no date", expression)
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
		wall = c.nextWallTime(wall)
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

// nextWallTime returns the first matching wall-clock time after wall. Both are represented in UTC.
func (c Calendar) nextWallTime(wall time.Time) time.Time {
	for {
		if next := c.wallTimes.Next(wall); !next.IsZero() {
			return next
		}

		// The library gives up after five years, but there can be eight years between two leap days.
		wall = wall.AddDate(4, 0, 0)
	}
}

// instantsOf returns the instants at which a wall-clock time occurs.
func (c Calendar) instantsOf(wall time.Time) []time.Time {
	oldOffset, newOffset := c.offsetsAround(wall)
	withOld := wall.Add(-oldOffset)
	withNew := wall.Add(-newOffset)
	existsBeforeChange := c.offsetAt(withOld) == oldOffset
	existsAfterChange := c.offsetAt(withNew) == newOffset
	matchesEveryHour := c.wallTimes.Hour&allHours == allHours
	switch {
	case existsBeforeChange && existsAfterChange && matchesEveryHour:
		return []time.Time{withOld, withNew}
	case existsAfterChange && !existsBeforeChange:
		return []time.Time{withNew}
	default:
		return []time.Time{withOld}
	}
}

// offsetsAround returns the zone's offsets from UTC a day before and a day after t. They differ only near a change.
func (c Calendar) offsetsAround(t time.Time) (before, after time.Duration) {
	const day = 24 * time.Hour
	return c.offsetAt(t.Add(-day)), c.offsetAt(t.Add(day))
}

func (c Calendar) offsetAt(t time.Time) time.Duration {
	_, seconds := t.In(c.location).Zone()
	return time.Duration(seconds) * time.Second
}
