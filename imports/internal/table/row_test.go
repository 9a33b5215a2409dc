package table

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/charmap"

	"github.com/cqrsflow/cqrsflow/event"
)

// firstOf returns the first row of a file whose column v has the values.
func firstOf(t *testing.T, opts Options, values ...string) *Row {
	t.Helper()
	return rowsOf(t, open(t, "id|v\nx|"+strings.Join(values, "\nx|"), opts))[0]
}

func accepts[T any](t *testing.T, opts Options, read func(*Row, string) T, cases map[string]T) {
	t.Helper()
	for values, want := range cases {
		row := firstOf(t, opts, strings.Split(values, " & ")...)
		assert.Equal(t, want, read(row, "v"), values)
		assert.NoError(t, row.Err(), values)
	}
}

// refuses takes the values by a part of their error. As for accepts, " & " adds further rows to the column.
func refuses[T any](t *testing.T, opts Options, read func(*Row, string) T, cases map[string][]string) {
	t.Helper()
	for want, all := range cases {
		for _, values := range all {
			row := firstOf(t, opts, strings.Split(values, " & ")...)
			assert.Zero(t, read(row, "v"), values)
			assert.ErrorContains(t, row.Err(), want, values)
		}
	}
}

func timeText(row *Row, column string) string {
	if t := row.Time(column); !t.IsZero() {
		return t.Format(time.RFC3339Nano)
	}

	return ""
}

func zone(t *testing.T, name string) *time.Location {
	location, err := time.LoadLocation(name)
	require.NoError(t, err)
	return location
}

func TestDecimal(t *testing.T) {
	accepts(t, Options{}, (*Row).Decimal, map[string]string{
		"2.55": "2.55", "2,55": "2.55", "007": "7", "+5": "5", ".5": "0.5", "-0,00": "0.00",
		"-1,234.50": "-1234.50", "−1.234,50": "-1234.50", "(1'234.50)": "-1234.50", "1\u00a0234,50-": "-1234.50",
		"1.234.567": "1234567", "12,34,567.5": "1234567.5", "1 234": "1234", "1 234,567": "1234.567",
		"0.125": "0.125", "1234,567": "1234.567", "1.234E+3": "1234", "2,55e-2": "0.0255", "1e12": "1000000000000",
		"$1,234.50": "1234.50", "-2,55 € & 3": "-2.55", "12345678901234567890.123": "12345678901234567890.123",
	})
	refuses(t, Options{}, (*Row).Decimal, map[string][]string{
		"is not a number": {
			"NaN", "inf", "n/a", "#DIV/0!", "about 5", "5 kg", "5%", "1,23,4",
			"1.2.3", "12,34.5", "1.234,567.8", "5.", ".",
			"-", "--5", "-5-", "(5", "1 2", "0x10", "1_000", "1e", "1e999999", "$5€", "50¢", "0,123,456", "1.234 567",
		},
		"rounded by a spreadsheet": {"1.23457E+11"},
		"several currencies":       {"$5 & 6 €"},
		"the value is missing":     {""},
	})
}

func TestAnAmbiguousNumberIsResolvedByItsColumnOrTheOption(t *testing.T) {
	accepts(t, Options{}, (*Row).Decimal, map[string]string{
		"1.234 & 5 & 2.5": "1.234", "1.234 & 2,5": "1234", "1,234 & 2.5": "1234", "1,234 & 1.000.000": "1.234",
		"2.5 & 2,5": "2.5",
	})
	refuses(t, Options{}, (*Row).Decimal, map[string][]string{
		"use --decimal=point or --decimal=comma": {"1.234", "1,234 & 5 & 2,345", "1.234 & 2.5 & 2,5"},
		"lines 4 and 3 of the column contradict": {"1.234 & 2,5 & 2.5"},
	})
	accepts(t, Options{Decimal: ','}, (*Row).Decimal, map[string]string{"1.234": "1234", "1,234 & 2.5": "1.234"})
	refuses(t, Options{Decimal: ','}, (*Row).Decimal, map[string][]string{"contradicts --decimal": {"2.55"}})

	row := rowsOf(t, open(t, "id;v\n2,5;1.234\n", Options{}))[0]
	assert.Empty(t, row.Decimal("v"), "another column is no evidence")
}

func TestOtherNumbers(t *testing.T) {
	accepts(t, Options{}, (*Row).Int, map[string]int64{
		"300": 300, "300.0": 300, "300,0": 300, "3.25e2": 325,
		"-9223372036854775808": -1 << 63, "1.000 & 1.000.000": 1000,
	})
	refuses(t, Options{}, (*Row).Int, map[string][]string{
		"check the unit": {"300.00", "300,00", "€300", "1.000 & 2.0"}, "not a whole number": {"2.5", "1e-1"},
		"out of range": {"9223372036854775808"}, "ambiguous": {"1.000"},
	})

	accepts(t, Options{}, (*Row).Uint, map[string]uint64{"18446744073709551615": 1<<64 - 1})
	refuses(t, Options{}, (*Row).Uint, map[string][]string{"out of range": {"-1"}})

	cents := func(row *Row, column string) int64 { return row.Fixed(column, 2) }
	accepts(t, Options{}, cents, map[string]int64{"2.55": 255, "-0,5": -50, "3": 300, "1.1500": 115})
	refuses(t, Options{}, cents, map[string][]string{"more than 2 decimal places": {"0.001"}, "out of range": {"1e17"}})

	accepts(t, Options{}, (*Row).Float, map[string]float64{"2,5": 2.5, "1.5E+20": 1.5e20})
	refuses(t, Options{}, (*Row).Float, map[string][]string{"out of range": {"1e309"}})
}

func TestTextRefusesADamagedValue(t *testing.T) {
	accepts(t, Options{}, (*Row).Text, map[string]string{
		"007": "007", "1E+3": "1E+3", "12E45": "12E45", "#12": "#12", "#FFA500": "#FFA500", "Err": "Err",
		"NULL":                                "NULL",
		"4006381333931230 & 4006381333931231": "4006381333931230", "400638133393120": "400638133393120",
	})
	damaged := map[string][]string{
		"export the data from its source again": {
			"4,00638E+12", "4.00638e+12", "−4.00638E+12", "4006381333931230 & 4006381333931240",
		},
		"is the error of a spreadsheet": {
			"#N/A", "#REF!", "#DIV/0!", "#NAME?", "#NV", "#WERT!", "#¡VALOR!", "#Н/Д", "#####", "Err:502",
		},
		"check --encoding": {"M\ufffdller"},
	}
	refuses(t, Options{}, (*Row).Text, damaged)
	for _, all := range damaged {
		for _, values := range all {
			first, _, _ := strings.Cut(values, " & ")
			accepts(t, Options{AsIs: true}, (*Row).Text, map[string]string{values: first})
		}
	}

	accepts(t, Options{Null: []string{"#N/A"}}, (*Row).Text, map[string]string{"#N/A": ""})
	refuses(t, Options{Encoding: charmap.Windows1252}, (*Row).Text, map[string][]string{"--encoding": {"M\x81ller"}})
}

func TestOnlyIDsAndKeysAreNormalized(t *testing.T) {
	const written, normalized = "\ufa19e\u0301", "\u795e\u00e9"
	row := firstOf(t, Options{}, written)
	assert.Equal(t, normalized, row.AsKey(func() string { return row.Text("v") }))
	assert.Equal(t, normalized, row.ID("v"))
	assert.Equal(t, written, row.Text("v"))
}

func TestAPlaceholderIsNoID(t *testing.T) {
	for _, text := range []string{"NULL", `\N`, "nan", "N/A"} {
		row := firstOf(t, Options{}, text)
		row.ID("v")
		assert.ErrorContains(t, row.Err(), "stands for a missing value")
		accepts(t, Options{AsIs: true}, (*Row).ID, map[string]string{text: text})
	}
}

func TestBool(t *testing.T) {
	accepts(t, Options{}, (*Row).Bool, map[string]bool{"TRUE": true, "WAHR": true, "1": true, "No": false, "0": false})
	refuses(t, Options{}, (*Row).Bool, map[string][]string{"neither true nor false": {"2", "maybe"}})
}

func TestTime(t *testing.T) {
	for want, spellings := range map[string][]string{
		"2010-12-03T00:00:00Z": {
			"2010-12-03", "20101203", "2010/12/3", "2010.12.03", "3.12.2010", "3.12.10", "3. 12. 2010", "3 Dec 2010",
			"03-DEC-10", "03DEC2010", "December 3rd, 2010", "Friday, Dec. 3, 2010", "3. Dezember 2010", "3 déc. 2010",
			"2010-Dec-03", "2010-12-03 12:00 AM", "2010.12.03.", "2010. 12. 3. 0:00", "3.12.2010.",
		},
		"2010-12-03T08:26:00Z": {
			"2010-12-03T08:26:00Z", "2010-12-03 08:26", "2010-12-03T09:26:00+01:00", "2010-12-03 13:56:00 +0530",
			"2010-12-03 03:26:00-05", "20101203T082600Z", "20101203082600", "3.12.2010 8:26", "3.12.2010, 08:26:00 UTC",
			"12/3/2010 8:26 AM & 12/13/2010", "Fri, 03 Dec 2010 09:26:00 GMT+1", "Dec 3, 2010, 8:26\u202fa.m.",
		},
		"2010-12-03T12:00:00Z":   {"2010-12-03 12 PM"},
		"2010-12-03T20:26:01.5Z": {"2010-12-03 8:26:01.500 pm", "2010-12-03T20:26:01,5"},
		"1997-01-31T00:00:00Z":   {"1/31/97", "31/01/97", "31-01-1997"},
		"2024-02-02T00:00:00Z":   {"02/02/2024"},
	} {
		for _, spelling := range spellings {
			accepts(t, Options{}, timeText, map[string]string{spelling: want})
		}
	}

	refuses(t, Options{}, timeText, map[string][]string{
		"is not a date or time": {
			"Dec-10", "3 Dec", "Dec 3 08:26", "3/12-2010", "2010-12", "2010-12-03 8", "2010-12-03 24:00",
			"2010-12-03 08:60", "2010-12-03 13:00 PM", "2010-12-03 08:26 CST",
			"2010-12-03 08:26+", "3 jui 2010", "08:26",
		},
		"not a date of the calendar": {"2023-02-29", "31.04.2010", "13/13/2010", "0000-01-01", "03122010"},
		"is a number":                {"40515", "40515,35", "1291364760"},
		"either century":             {"31/01/55"},
	})
}

func TestAnAmbiguousDateIsResolvedByItsColumnOrTheOption(t *testing.T) {
	const january, february = "2024-01-02T00:00:00Z", "2024-02-01T00:00:00Z"
	accepts(t, Options{}, timeText, map[string]string{
		"01/02/2024 & 13/02/2024": february, "01/02/2024 & 01/13/2024": january,
		"01.02.2024": february, "01.02.2024 & 01.13.2024": january,
	})
	refuses(t, Options{}, timeText, map[string][]string{
		"use --date-order=dmy or --date-order=mdy": {
			"01/02/2024", "01-02-2024", "01/02/2024 & 2024-01-13 & 13 Jan 2024", "01/02/2024 & 13/02/2024 & 01/13/2024",
		},
	})
	accepts(t, Options{DateOrder: MonthFirst}, timeText, map[string]string{"01/02/2024": january, "1.2.2024": january})
	refuses(t, Options{DateOrder: MonthFirst}, timeText,
		map[string][]string{"contradicts --date-order": {"13/02/2024"}})
}

func TestAYearOfTwoDigitsMayComeFirst(t *testing.T) {
	const yearFirst, yearLast = "2024-03-05T00:00:00Z", "2005-03-24T00:00:00Z"
	refuses(t, Options{}, timeText, map[string][]string{
		"--date-order=ymd":      {"24/03/05", "24.03.05 & 24.03.17 & 24.04.02", "10-12-03", "24/03/05 & 2024-03-06"},
		"contradict each other": {"24/03/05 & 99/01/01 & 01/01/99"},
	})
	accepts(t, Options{}, timeText, map[string]string{
		"24/03/05 & 99/12/31": yearFirst, "24/3/5": yearFirst, "24-03-05 & 00-01-01": yearFirst,
		"24/03/05 & 31/12/99": yearLast, "24/03/05 & 1/04/05": yearLast, "24.03.05 & 01.04.2005": yearLast,
	})
	accepts(t, Options{DateOrder: YearFirst}, timeText,
		map[string]string{"24/03/05": yearFirst, "2024-03-05": yearFirst})
	accepts(t, Options{DateOrder: DayFirst}, timeText, map[string]string{"24/03/05": yearLast})
	refuses(t, Options{DateOrder: YearFirst}, timeText, map[string][]string{"contradicts": {"31/12/99", "24-MAR-05"}})
	refuses(t, Options{DateOrder: DayFirst}, timeText, map[string][]string{"contradicts": {"99/12/31"}})

	for order, want := range map[DateOrder]string{YearFirst: yearFirst, DayFirst: yearLast} {
		f := open(t, "id,v\nx,24/03/05\n", Options{DateOrder: order})
		assert.Equal(t, want, timeText(rowsOf(t, open(t, refused(t, f, "no", rowsOf(t, f)...), Options{}))[0], "v"))
	}
}

func TestALayoutDescribesDates(t *testing.T) {
	const day, morning = "1993-01-02T00:00:00Z", "1993-01-02T08:26:00Z"
	compact := Options{DateLayout: "YYMMDD"}
	accepts(t, compact, timeText, map[string]string{
		"930102": day, "1993-01-02": day, "930102 08:26:00": morning, "930102082600": morning,
	})
	refuses(t, compact, timeText, map[string][]string{
		"does not have the layout YYMMDD": {"50102", "19930102", "02/01/1993"},
		"not a date of the calendar":      {"930230", "931301"},
		"either century":                  {"550102"},
	})
	accepts(t, Options{DateLayout: "yyyy年m月d日"}, timeText, map[string]string{"1993年1月2日 8:26": morning})
	accepts(t, Options{DateLayout: "DDMMYYYY"}, timeText, map[string]string{"02011993": day})
}

func TestAFixedTimeIsInTheZone(t *testing.T) {
	for text, want := range map[string]string{
		"2026-03-01": "2026-03-01T05:00:00Z", "2026-03-01 08:00": "2026-03-01T13:00:00Z",
		"2026-03-01T08:00:00Z": "2026-03-01T08:00:00Z",
	} {
		got, isTime, err := FixedTime(text, zone(t, "America/New_York"))
		require.NoError(t, err)
		assert.True(t, isTime)
		assert.Equal(t, want, got.UTC().Format(time.RFC3339))
	}

	for _, text := range []string{"2026-02-30", "0001-01-01"} {
		_, _, err := FixedTime(text, nil)
		assert.ErrorContains(t, err, "not a date of the calendar")
	}

	_, isTime, _ := FixedTime("booked", nil)
	assert.False(t, isTime)
}

func TestLocalTimes(t *testing.T) {
	berlin := Options{Zone: zone(t, "Europe/Berlin")}
	accepts(t, berlin, timeText, map[string]string{
		"2024-07-01":             "2024-07-01T00:00:00+02:00",
		"2024-03-31 01:59":       "2024-03-31T01:59:00+01:00",
		"2024-03-31 03:00":       "2024-03-31T03:00:00+02:00",
		"2024-10-27 02:30+01:00": "2024-10-27T02:30:00+01:00",
		"2024-10-27 03:00":       "2024-10-27T03:00:00+01:00",
	})
	refuses(t, berlin, timeText, map[string][]string{
		"does not exist in Europe/Berlin": {"2024-03-31 02:30"},
		"add the offset +02:00 or +01:00": {"2024-10-27 02:30"},
	})

	// In Havana, the clocks change at midnight.
	accepts(t, Options{Zone: zone(t, "America/Havana")}, timeText, map[string]string{
		"2024-03-10": "2024-03-10T01:00:00-04:00", "2024-11-03": "2024-11-03T00:00:00-04:00",
	})
}

func TestARowKeepsItsFirstMistake(t *testing.T) {
	f := open(t, "id,Quantity,note\nx,many,\n", Options{})
	row := rowsOf(t, f)[0]
	assert.False(t, row.Has("note"))
	assert.False(t, row.Has("absent"))
	assert.Empty(t, row.Text("note"))
	require.NoError(t, row.Err())

	row.Int("quantity")
	row.Fail("id", "second")
	assert.EqualError(t, row.Err(), `line 2, column Quantity: "many" is not a number`)
	assert.ErrorIs(t, row.Err(), event.ErrMalformed)

	row = rowsOf(t, f)[0]
	row.Text("absent")
	assert.EqualError(t, row.Err(), `line 2, column absent: the file has no such column, only "id", "Quantity", "note"`)
}

func TestValuesOfJSON(t *testing.T) {
	f := open(t, `{"id":" a ","n":1.234,"s":"1.234","none":null,"ok":true,"total":{"amount":2.50},"list":[1]}`,
		Options{Decimal: ','})
	row := rowsOf(t, f)[0]
	assert.Nil(t, f.Columns())
	assert.Equal(t, " a ", row.Text("id"))
	assert.Equal(t, "1.234", row.Decimal("n"), "the option does not apply to numbers of JSON")
	assert.Equal(t, "1234", row.Decimal("s"))
	assert.Equal(t, "2.50", row.Decimal("total.amount"))
	assert.Equal(t, "[1]", row.Text("list"))
	assert.True(t, row.Bool("ok"))
	assert.False(t, row.Has("none"))
	assert.Empty(t, row.Text("absent"))
	assert.NoError(t, row.Err())
}
