package table

import (
	"cmp"
	"fmt"
	"regexp"
	"time"
)

// FixedTime reads a time that is not in a cell, such as that of a flag. Its date must be written like 2010-12-03.
// isTime is false for any other text.
func FixedTime(text string, zone *time.Location) (instant time.Time, isTime bool, err error) {
	if !beginsWithISODate(text) {
		return time.Time{}, false, nil
	}

	t, err := parseTime(text)
	if err == nil {
		instant, err = t.in(cmp.Or(zone, time.UTC))
	}
	if err == nil && instant.Year() <= 1 { // Its beginning stands for "no time".
		err = errNoSuchDate
	}
	if err != nil {
		return time.Time{}, true, fmt.Errorf("%.60q %w", text, err)
	}

	return instant, true, nil
}

var isoDate = regexp.MustCompile(`^\d{4}-\d\d-\d\d`)

func beginsWithISODate(text string) bool { return isoDate.MatchString(text) }

func (r *Row) time(c cell) (time.Time, error) {
	t, err := r.file.parseTime(c.text)
	if err == nil {
		t, err = r.file.ordered(t, c.column)
	}
	if err != nil {
		return time.Time{}, err
	}

	zone, err := r.zone()
	if err != nil {
		return time.Time{}, err
	}
	if !t.hasOffset {
		r.file.remark(remark{zone: zone.String()})
	}

	return t.in(zone)
}

// ordered swaps the parts of a date as the options or its column say.
func (f *File) ordered(t writtenTime, column string) (writtenTime, error) {
	if t.isYearAmbiguous {
		place, err := f.resolve(column, yearPlace, 0)
		if err != nil {
			return t, err
		}
		if place == yearFirst {
			t.year, t.day = 2000+t.day, t.year-2000
			return t, nil
		}
	}

	if err := cmp.Or(f.checkStated(t.shows, dateOrder), f.checkStated(t.shows, yearPlace)); err != nil {
		return t, err
	}
	if !t.isAmbiguous {
		return t, nil
	}

	order, err := f.resolve(column, dateOrder, t.usual)
	if order == monthFirst {
		t.day, t.month = t.month, t.day
	}

	return t, err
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
