package calendar

import (
	"archive/zip"
	"fmt"
	"go/build"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// change is an instant at which the offset of a zone changes.
type change struct {
	zone string
	at   time.Time
}

// distinctChanges returns the changes of all zones from 1973, when all offsets had become whole minutes, to 2040. Of
// the changes with the same offsets and the same time of day, it returns only one.
func distinctChanges(t *testing.T) map[string]change {
	t.Helper()
	zones, err := zip.OpenReader(filepath.Join(build.Default.GOROOT, "lib", "time", "zoneinfo.zip"))
	require.NoError(t, err)
	defer func() { _ = zones.Close() }()

	changes := map[string]change{}
	for _, zone := range zones.File {
		location, err := time.LoadLocation(zone.Name)
		require.NoError(t, err)

		for at := time.Date(1973, time.January, 1, 0, 0, 0, 0, location); at.Year() <= 2040; {
			_, end := at.ZoneBounds()
			if end.IsZero() {
				break
			}

			if before := end.Add(-time.Minute); before.Format("-0700") != end.Format("-0700") {
				changes[before.Format("15:04 -0700")+end.Format(" to 15:04 -0700")] = change{zone.Name, end}
			}

			at = end.Add(day) // ZoneBounds does not advance on the last day of a leap year
		}
	}

	require.Greater(t, len(changes), 100, "the number of distinct changes")
	return changes
}

// occurrences returns the occurrences of an expression from four days before the change to four days after it.
func (c change) occurrences(t *testing.T, expression string) (found []time.Time) {
	t.Helper()
	parsed := mustParse(t, expression, c.zone)
	for at := parsed.Next(c.at.Add(-4 * day)); at.Before(c.at.Add(4 * day)); at = parsed.Next(at) {
		found = append(found, at)
	}

	return found
}

func TestChangesOfAllZones(t *testing.T) {
	t.Parallel()
	for name, c := range distinctChanges(t) {
		t.Run(c.zone+" "+name, func(t *testing.T) {
			t.Parallel()
			t.Run("a daily job runs once on each date", c.testDaily)
			t.Run("a job for every quarter of an hour never pauses", c.testQuarterHourly)
		})
	}
}

func (c change) testDaily(t *testing.T) {
	dates := map[string]bool{}
	for at := c.at.Add(-2 * day); at.Before(c.at.Add(2 * day)); at = at.Add(time.Hour) {
		dates[at.Format(time.DateOnly)] = true
	}

	for hour := range 24 {
		for _, minute := range []int{0, 15, 30, 59} {
			expression := fmt.Sprintf("%d %d * * *", minute, hour)
			runs := map[string]int{}
			for _, at := range c.occurrences(t, expression) {
				runs[at.Format(time.DateOnly)]++
			}

			for date := range dates {
				if runs[date] != 1 {
					t.Errorf("%q runs %d times on %s, want once", expression, runs[date], date)
				}
			}
		}
	}
}

func (c change) testQuarterHourly(t *testing.T) {
	found := c.occurrences(t, "*/15 * * * *")
	for i := 1; i < len(found); i++ {
		if found[i].Sub(found[i-1]) > 15*time.Minute {
			t.Errorf("got %v after %v, want at most 15 minutes between them", found[i], found[i-1])
		}
	}
}
