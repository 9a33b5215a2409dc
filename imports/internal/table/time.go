package table

import (
	"fmt"
	"time"
)

func (r *Row) time(c cell) (time.Time, error) {
	t, err := parseTime(c.text)
	if err != nil {
		return time.Time{}, err
	}
	if err := r.file.checkStated(t.shows, dateOrder); err != nil {
		return time.Time{}, err
	}

	if t.isAmbiguous {
		order, err := r.file.resolve(c.column, dateOrder, t.usual)
		if err != nil {
			return time.Time{}, err
		}
		if order == monthFirst {
			t.day, t.month = t.month, t.day
		}
	}

	zone, err := r.zone()
	if err != nil {
		return time.Time{}, err
	}

	return t.in(zone)
}

func (r *Row) zone() (*time.Location, error) {
	switch {
	case r.file.opts.Zone != nil:
		return r.file.opts.Zone, nil
	case r.header.reason >= 0:
		return r.file.notedZone()
	default:
		return time.UTC, nil
	}
}

// in returns the instant of t. time.Date would silently pick one when the clocks change.
func (t writtenTime) in(zone *time.Location) (time.Time, error) {
	wall := time.Date(t.year, time.Month(t.month), t.day, 0, 0, 0, 0, time.UTC)
	if wall.Day() != t.day {
		return time.Time{}, errNoSuchDate
	}

	wall = wall.Add(t.clock)
	if t.hasOffset || zone == time.UTC {
		return wall.Add(-t.offset).In(zone), nil
	}

	// withOffsetOf reads the wall time with the offset that the zone has a day before or after it.
	withOffsetOf := func(shift time.Duration) (instant time.Time, exists bool) {
		_, assumed := wall.Add(shift).In(zone).Zone()
		instant = wall.Add(-time.Duration(assumed) * time.Second).In(zone)
		_, actual := instant.Zone()
		return instant, actual == assumed
	}
	before, existsBefore := withOffsetOf(-24 * time.Hour)
	after, existsAfter := withOffsetOf(24 * time.Hour)
	switch {
	case existsBefore && existsAfter && !before.Equal(after) && t.hasClock:
		return time.Time{}, fmt.Errorf("occurs twice in %s, because the clocks go back; add the offset %s or %s",
			zone, before.Format("-07:00"), after.Format("-07:00"))
	case existsBefore:
		return before, nil
	case existsAfter:
		return after, nil
	case !t.hasClock && before.Day() == t.day: // The day begins when the clocks go forward.
		return before, nil
	default:
		return time.Time{}, fmt.Errorf("does not exist in %s, because the clocks go forward; "+
			"correct it, add its offset, or check --time-zone", zone)
	}
}
