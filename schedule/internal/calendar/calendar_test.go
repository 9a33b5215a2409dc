package calendar

import (
	"slices"
	"strings"
	"testing"
	"time"
)

const layout = "2006-01-02 15:04 -0700"

func mustParse(t *testing.T, expression, zone string) Calendar {
	t.Helper()
	parsed, err := Parse(expression, zone)
	if err != nil {
		t.Fatal(err)
	}

	return parsed
}

func TestNext(t *testing.T) {
	for name, tc := range map[string]struct {
		expression, zone string
		// want begins with the time after which the search begins.
		want []string
	}{
		"a skipped time runs once": {"30 2 * * *", "Europe/Berlin", []string{
			"2026-03-28 02:30 +0100", "2026-03-29 03:30 +0200", "2026-03-30 02:30 +0200",
		}},
		"a skipped time is found from inside the next hour": {"30 2 * * *", "Europe/Berlin", []string{
			"2026-03-29 03:10 +0200", "2026-03-29 03:30 +0200",
		}},
		"skipped times stay in order with later times": {"15,45 2,3 * * *", "Australia/Lord_Howe", []string{
			"2026-10-04 01:00 +1030", "2026-10-04 02:45 +1100", "2026-10-04 03:15 +1100", "2026-10-04 03:45 +1100",
		}},
		"a repeated time runs once": {"30 2 * * *", "Europe/Berlin", []string{
			"2026-10-24 02:30 +0200", "2026-10-25 02:30 +0200", "2026-10-26 02:30 +0100",
		}},
		"a repeated time is not found from inside the repetition": {"30 2 * * *", "Europe/Berlin", []string{
			"2026-10-25 02:10 +0100", "2026-10-26 02:30 +0100",
		}},
		"hourly in spring": {"@hourly", "Europe/Berlin", []string{
			"2026-03-29 00:00 +0100", "2026-03-29 01:00 +0100", "2026-03-29 03:00 +0200", "2026-03-29 04:00 +0200",
		}},
		"half-hourly in autumn": {"*/30 * * * *", "Europe/Berlin", []string{
			"2026-10-25 01:30 +0200", "2026-10-25 02:00 +0200", "2026-10-25 02:30 +0200", "2026-10-25 02:00 +0100",
			"2026-10-25 02:30 +0100", "2026-10-25 03:00 +0100",
		}},
		"every second hour in autumn": {"0 */2 * * *", "Europe/Berlin", []string{
			"2026-10-25 00:00 +0200", "2026-10-25 02:00 +0200", "2026-10-25 04:00 +0100",
		}},
		"midnight is skipped": {"@daily", "America/Santiago", []string{
			"2026-09-05 00:00 -0400", "2026-09-06 01:00 -0300", "2026-09-07 00:00 -0300",
		}},
		"midnight is repeated": {"@daily", "America/Havana", []string{
			"2026-10-31 00:00 -0400", "2026-11-01 00:00 -0400", "2026-11-02 00:00 -0500",
		}},
		"half an hour is skipped": {"10 2 * * *", "Australia/Lord_Howe", []string{
			"2026-10-03 02:10 +1030", "2026-10-04 02:40 +1100", "2026-10-05 02:10 +1100",
		}},
		"half an hour is repeated": {"45 1 * * *", "Australia/Lord_Howe", []string{
			"2026-04-04 01:45 +1100", "2026-04-05 01:45 +1100", "2026-04-06 01:45 +1030",
		}},
		"eight years without a leap day": {"0 0 29 2 *", "UTC", []string{
			"2096-02-29 00:00 +0000", "2104-02-29 00:00 +0000",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			occurrences := mustParse(t, tc.expression, tc.zone)
			at, err := time.Parse(layout, tc.want[0])
			if err != nil {
				t.Fatal(err)
			}

			got := []string{tc.want[0]}
			for len(got) < len(tc.want) {
				at = occurrences.Next(at)
				got = append(got, at.Format(layout))
			}

			if !slices.Equal(got, tc.want) {
				t.Errorf("got  %q\nwant %q", got, tc.want)
			}
		})
	}
}

// Whatever the time of day, a daily job runs once on each day of a year, and an hourly job never pauses.
func TestWholeYear(t *testing.T) {
	for _, zone := range []string{"Europe/Berlin", "America/Santiago", "America/Havana", "Australia/Lord_Howe"} {
		t.Run(zone, func(t *testing.T) {
			for _, timeOfDay := range []string{"0 0", "30 0", "45 1", "0 2", "15 2", "0 3", "30 23"} {
				daily := mustParse(t, timeOfDay+" * * *", zone)
				at := time.Date(2027, time.December, 31, 23, 59, 0, 0, daily.Location())
				for day := 1; day <= 366; day++ {
					at = daily.Next(at)
					if at.YearDay() != day {
						t.Fatalf("%s: got %v, want day %d", timeOfDay, at, day)
					}
				}
			}

			halfHourly := mustParse(t, "*/30 * * * *", zone)
			at := time.Date(2028, time.January, 1, 0, 0, 0, 0, time.UTC)
			for at.Year() < 2029 {
				next := halfHourly.Next(at)
				if next.Sub(at) != 30*time.Minute {
					t.Fatalf("got %v after %v, want half an hour between them", next, at)
				}

				at = next
			}
		})
	}
}

func TestParseErrors(t *testing.T) {
	for name, tc := range map[string]struct{ expression, zone, want string }{
		"empty":             {"", "UTC", "is invalid"},
		"seconds":           {"0 0 2 * * *", "UTC", "expected exactly 5 fields"},
		"out of range":      {"0 24 * * *", "UTC", "above maximum (23)"},
		"February 30":       {"0 0 30 2 *", "UTC", "matches no date"},
		"interval":          {"@every 5m", "UTC", "has no fixed times"},
		"zone in the text":  {"TZ=UTC", "UTC", "use Location"},
		"no zone":           {"@daily", "", "must name a time zone"},
		"the machine's":     {"@daily", "Local", "must name a time zone"},
		"unknown time zone": {"@daily", "Berlin", `"Berlin" is not a time zone`},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := Parse(tc.expression, tc.zone); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want an error with %q", err, tc.want)
			}
		})
	}
}
