package schedule

import (
	"fmt"
	"strings"
	"time"
	_ "time/tzdata" // the container image has no zone files

	"github.com/netresearch/go-cron"
)

// times are the times of a cron expression in a zone.
type times struct {
	// wall is the expression in UTC, where it describes the readings of a clock that never changes.
	wall *cron.SpecSchedule
	zone *time.Location
}

// maxYears is the longest time between two periods, that of 29 February around the year 2100.
const maxYears = 8

var parser = cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor |
	cron.Extended | cron.DowOrDom | cron.StepWildcard).WithMaxSearchYears(maxYears)

func parseTimes(expression, zoneName string) (times, error) {
	zone, err := time.LoadLocation(zoneName)
	if err != nil || zoneName == "" || zoneName == "Local" {
		return times{}, fmt.Errorf("its Zone is %q; it must be the name of a time zone, such as Europe/Berlin or UTC",
			zoneName)
	}

	const example = `"30 2 * * *" means 02:30 on each day`
	parsed, err := parser.Parse(expression)
	if err != nil {
		return times{}, fmt.Errorf("its Cron is %q: %w; for example, %s", expression, err, example)
	}

	spec, hasFields := parsed.(*cron.SpecSchedule)
	if !hasFields || strings.Contains(expression, "TZ=") {
		return times{}, fmt.Errorf("its Cron is %q; it must have five fields: %s", expression, example)
	}

	wall := *spec
	wall.Location = time.UTC
	if wall.Next(time.Unix(0, 0)).IsZero() {
		return times{}, fmt.Errorf("its Cron is %q, which matches no date", expression)
	}

	return times{wall: &wall, zone: zone}, nil
}

// after returns the first period after t, or the zero time if there is none.
func (ts times) after(t time.Time) time.Time {
	const allHours = 1<<24 - 1
	if ts.wall.Hour&allHours == allHours {
		inZone := *ts.wall
		inZone.Location = ts.zone
		inZone.DSTSkip = true
		return inZone.Next(t)
	}

	// The library would return both occurrences of a time in a repeated hour.
	for reading := ts.wall.Next(readingOf(t.In(ts.zone))); !reading.IsZero(); reading = ts.wall.Next(reading) {
		if period := ts.firstTimeOf(reading); period.After(t) {
			return period
		}
	}

	return time.Time{}
}

// readingOf returns the time in UTC at which a clock has the same reading as at t in the zone of t.
func readingOf(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// firstTimeOf returns the first time at which the clocks of the zone reach or pass a reading.
func (ts times) firstTimeOf(reading time.Time) time.Time {
	t := reading.Add(-24 * time.Hour).In(ts.zone) // No zone is that far ahead.
	for {
		reached := t.Add(max(reading.Sub(readingOf(t)), 0))
		_, change := t.ZoneBounds()
		if change.IsZero() || reached.Before(change) {
			return reached
		}

		t = change
	}
}
