package schedule

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// periods returns the first periods after a time, with the offsets of their zone.
func periods(t *testing.T, expression, zone, after string, count int) (texts []string) {
	t.Helper()
	times, err := parseTimes(expression, zone)
	require.NoError(t, err)
	period, err := time.Parse(time.RFC3339, after)
	require.NoError(t, err)

	for range count {
		period = times.after(period)
		texts = append(texts, period.In(times.zone).Format("2006-01-02 15:04 -07"))
	}

	return texts
}

func TestPeriods(t *testing.T) {
	for _, test := range []struct {
		name, expression, after, want string
	}{
		{"a skipped time", "30 2 * * *", "2027-03-27T12:00:00Z", "2027-03-28 03:00 +02, 2027-03-29 02:30 +02"},
		{"a repeated time", "30 2 * * *", "2027-10-30T12:00:00Z", "2027-10-31 02:30 +02, 2027-11-01 02:30 +01"},
		{"from the repeated hour", "30 2 * * *", "2027-10-31T01:10:00Z", "2027-11-01 02:30 +01"},
		{"hourly in spring", "30 * * * *", "2027-03-28T00:00:00Z", "2027-03-28 01:30 +01, 2027-03-28 03:30 +02"},
		{"hourly in autumn", "30 * * * *", "2027-10-31T00:00:00Z", "2027-10-31 02:30 +02, 2027-10-31 02:30 +01"},
		{"the last day", "0 0 L * *", "2028-02-01T00:00:00Z", "2028-02-29 00:00 +01, 2028-03-31 00:00 +02"},
		{"either day", "0 9 1 * MON", "2027-03-30T00:00:00Z", "2027-04-01 09:00 +02, 2027-04-05 09:00 +02"},
		{"eight years", "0 0 29 2 *", "2096-03-01T00:00:00Z", "2104-02-29 00:00 +01"},
	} {
		want := strings.Split(test.want, ", ")
		assert.Equal(t, want, periods(t, test.expression, "Europe/Berlin", test.after, len(want)), test.name)
	}
}

// The zones change their clocks at midnight, by half an hour, by two hours, or four times a year.
func TestADailyJobRunsOnceOnEachDay(t *testing.T) {
	for _, zone := range []string{
		"Europe/Berlin", "America/Santiago", "America/Havana", "Australia/Lord_Howe", "Antarctica/Troll",
		"Africa/Casablanca", "Pacific/Kiritimati", "UTC",
	} {
		for _, expression := range []string{"0 0", "30 0", "0 1", "15 2", "0 3", "59 23"} {
			times, err := parseTimes(expression+" * * *", zone)
			require.NoError(t, err)

			period := times.after(time.Date(2036, time.January, 1, 12, 0, 0, 0, time.UTC))
			for range 6 * 366 { // Zone files list the changes until 2037, and have a rule for later ones.
				next := times.after(period)
				want := readingOf(period.In(times.zone)).AddDate(0, 0, 1).Format(time.DateOnly)
				require.Equal(t, want, next.In(times.zone).Format(time.DateOnly), "%s in %s", expression, zone)
				period = next
			}
		}
	}
}
