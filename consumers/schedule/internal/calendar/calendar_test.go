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
		"a skipped time stays on its date": {"30 23 * * *", "America/Nuuk", []string{
			"2026-03-27 23:30 -0200", "2026-03-28 22:30 -0200", "2026-03-29 23:30 -0100",
		}},
		"a skipped time stays on its day of the week": {"30 23 * * sat", "America/Nuuk", []string{
			"2026-03-21 23:30 -0200", "2026-03-28 22:30 -0200", "2026-04-04 23:30 -0100",
		}},
		"a skipped date runs on the next date": {"0 12 30 * *", "Pacific/Apia", []string{
			"2011-11-30 12:00 -1000", "2011-12-31 12:00 +1400", "2012-01-30 12:00 +1400",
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

func TestDialect(t *testing.T) {
	// The search begins on Thursday, January 27, 2028, a leap year.
	for days, want := range map[string]string{
		"* * 7":         "01-30 02-06 02-13",
		"* * 6-7":       "01-29 01-30 02-05",
		"* * FRI-SUN":   "01-28 01-29 01-30 02-04",
		"* * 0-0":       "01-30 02-06",
		"* * 0-7":       "01-28 01-29 01-30 01-31",
		"* * 1-7/3":     "01-30 01-31 02-03",
		"? * */3":       "01-29 01-30 02-02",
		"L * *":         "01-31 02-29 03-31 04-30",
		"15,L feb *":    "02-15 02-29 02-15 02-28",
		"31 * *":        "01-31 03-31 05-31",
		"*/15 * *":      "01-31 02-01 02-16 03-01",
		"20/5 * *":      "01-30 02-20 02-25",
		"1 * mon":       "01-31 02-01 02-07",
		"1 Mar-Dec/6 *": "03-01 09-01 03-01",
	} {
		t.Run(days, func(t *testing.T) {
			occurrences := mustParse(t, "0 0 "+days, "UTC")
			at := time.Date(2028, time.January, 27, 12, 0, 0, 0, time.UTC)
			var dates []string
			for range strings.Fields(want) {
				at = occurrences.Next(at)
				dates = append(dates, at.Format("01-02"))
			}

			if got := strings.Join(dates, " "); got != want {
				t.Errorf("got %s, want %s", got, want)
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
		"empty":              {"", "UTC", "is invalid"},
		"seconds":            {"0 0 2 * * *", "UTC", "6 fields instead of 5"},
		"out of range":       {"0 24 * * *", "UTC", `the hour "24": "24" is not a value from 0 to 23`},
		"February 30":        {"0 0 30 2 *", "UTC", "matches no date"},
		"interval":           {"@every 5m", "UTC", "write fixed times"},
		"empty item":         {"1,,2 * * * *", "UTC", `the minute "1,,2": a value is missing`},
		"trailing comma":     {"0 1, * * *", "UTC", "a value is missing"},
		"only a comma":       {", * * * *", "UTC", "a value is missing"},
		"open range":         {"0 1- * * *", "UTC", "a value is missing"},
		"sign":               {"+5 * * * *", "UTC", "is not a value"},
		"range from *":       {"*-5 * * * *", "UTC", "is not a value"},
		"three bounds":       {"1-2-3 * * * *", "UTC", "is not a value"},
		"backward range":     {"0 22-2 * * *", "UTC", "write two ranges"},
		"step 0":             {"*/0 * * * *", "UTC", "its step"},
		"step of 90 minutes": {"*/90 * * * *", "UTC", "from 1 to 60"},
		"weekday 8":          {"0 0 * * 8", "UTC", "from 0 to 7"},
		"day 0":              {"0 0 0 * *", "UTC", "from 1 to 31"},
		"L as a weekday":     {"0 0 * * L", "UTC", "is not a value"},
		"April 31 or Monday": {"0 0 31 4 1", "UTC", "matches no date"},
		"ambiguous days":     {"0 0 */2 * 1", "UTC", "is ambiguous"},
		"zone in the text":   {"TZ=UTC", "UTC", "use Location"},
		"no zone":            {"@daily", "", "must name a time zone"},
		"the machine's":      {"@daily", "Local", "must name a time zone"},
		"unknown time zone":  {"@daily", "Berlin", `"Berlin" is not a time zone`},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := Parse(tc.expression, tc.zone); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want an error with %q", err, tc.want)
			}
		})
	}
}
