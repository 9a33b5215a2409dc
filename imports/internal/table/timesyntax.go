package table

import (
	"errors"
	"strings"
	"time"
	"unicode"
)

var (
	errNoTime = errors.New("is not a date or time; " +
		"write it like 2010-12-03 or 2010-12-03 08:26:00+01:00, or describe it with --date-layout; " +
		"if it stands for no value, use --null")
	errNoSuchDate = errors.New("is not a date of the calendar")
	errDateNumber = errors.New("is a number, not a date; " +
		"format the column as a date, such as 2010-12-03, or describe it, as in --date-layout=YYMMDD")
	errCentury = errors.New("has a year that could be in either century; write it with four digits")
)

// writtenTime is a date or a time as it is written, and what its spelling shows.
type writtenTime struct {
	year, month, day    int
	clock, offset       time.Duration
	hasClock, hasOffset bool

	// isYearAmbiguous is true if the day and the year can be swapped. The year has been read as the last part.
	isYearAmbiguous bool

	shows       style // the order of the parts, as far as the spelling proves it
	isAmbiguous bool  // The day and the month can be swapped. They have been read with the day first.
	usual       style // the order that applies unless the column shows another one
}

func parseTime(text string) (t writtenTime, err error) {
	s := scanner{text}
	if err := t.parseDate(&s); err != nil {
		if _, isNumber := parseNumber(text); isNumber {
			return t, errDateNumber
		}

		return t, err
	}

	return t.withClock(&s)
}

// withClock checks a date, and adds the time of day that may follow it.
func (t writtenTime) withClock(s *scanner) (writtenTime, error) {
	if t.year < 1 || t.month < 1 || t.month > 12 || t.day < 1 || t.day > 31 {
		return t, errNoSuchDate
	}
	if s.rest != "" && !(t.parseClock(s) && t.parseOffset(s) && s.rest == "") {
		return t, errNoTime
	}

	return t, nil
}

func (t *writtenTime) parseDate(s *scanner) (err error) {
	if digits := leadingDigits(s.rest); len(digits) == len("20101203") || len(digits) == len("20101203082600") {
		t.year = atoi(digits[:4])
		t.month, t.day = atoi(digits[4:6]), atoi(digits[6:8])
		s.rest = s.rest[8:]
		return nil
	}

	// The rest of the function gives the same result for 2010-12-03, but takes several times as long.
	if d := s.rest; len(d) >= 10 && d[4] == '-' && d[7] == '-' && len(leadingDigits(d[8:])) == 2 {
		t.year = atoi(d[:4])
		t.month, t.day = atoi(d[5:7]), atoi(d[8:10])
		if t.year > 0 && t.month > 0 {
			s.rest = d[10:]
			return nil
		}
	}

	s.skipWeekday()
	first, gap1 := s.datePart(), s.gap()
	second, gap2 := s.datePart(), s.gap()
	third := s.digits()
	isNumeric := isDigits(first) && isDigits(second)
	separator := strings.TrimSpace(gap1)
	if isNumeric && (gap1 != gap2 || separator != "-" && separator != "/" && separator != ".") {
		return errNoTime
	}

	if separator == "." && s.isAtFinalPoint() { // as in Hungary, Korea and Serbia
		s.cut(".")
	}

	day, month := first, second
	year := third
	mayBeginWithYear := isNumeric && len(first) == 2 && isBetween(second, 1, 12) && isBetween(third, 1, 31)
	beginsWithYear := isDigits(first) && len(first) == 4
	switch {
	case beginsWithYear:
		year, day = first, third
	case mayBeginWithYear && (len(third) == 1 || !isBetween(first, 1, 31)):
		year, day = first, third
		beginsWithYear = true
		t.shows = yearFirst
	case !isDigits(first):
		month, day = first, second
	}

	t.day, t.month = atoi(day), atoi(month)
	if !isDigits(month) {
		t.month = months[strings.ToLower(month)]
	}
	if !isDigits(day) || len(day) > 2 || t.month == 0 || isNumeric && len(month) > 2 {
		return errNoTime
	}
	if isNumeric && !beginsWithYear {
		t.orderDayAndMonth(separator)
	}

	t.isYearAmbiguous = mayBeginWithYear && !beginsWithYear
	if !mayBeginWithYear && !beginsWithYear {
		t.shows |= yearLast
	}

	t.year, err = parseYear(year)
	return err
}

func (t *writtenTime) orderDayAndMonth(separator string) {
	switch {
	case t.day > 12:
		t.shows = dayFirst
	case t.month > 12:
		t.shows = monthFirst
		t.day, t.month = t.month, t.day
	default:
		t.isAmbiguous = t.day != t.month
	}

	if separator == "." { // The countries that write dates with points and the year last put the day first.
		t.usual = dayFirst
	}
}

// parseYear reads 00 to 39 as 2000 to 2039, and 70 to 99 as 1970 to 1999. Programs disagree about the years between.
func parseYear(digits string) (int, error) {
	switch year := atoi(digits); {
	case len(digits) == 4:
		return year, nil
	case len(digits) != 2:
		return 0, errNoTime
	case year < 40:
		return 2000 + year, nil
	case year >= 70:
		return 1900 + year, nil
	default:
		return 0, errCentury
	}
}

func (t *writtenTime) parseClock(s *scanner) bool {
	_ = s.cut("T") || s.cut(",")
	s.skipSpaces()

	hour, fraction := s.digits(), ""
	minute, second := "00", "00"
	hasMinute, hasSecond := true, false
	switch {
	case len(hour) == len("082600"):
		second, hasSecond = hour[4:], true
		fallthrough
	case len(hour) == len("0826"):
		hour, minute = hour[:2], hour[2:4]
	case s.cut(":"):
		minute = s.digits()
		if hasSecond = s.cut(":"); hasSecond {
			second = s.digits()
		}
	default:
		hasMinute = false
	}
	if hasSecond && (s.cut(".") || s.cut(",")) {
		if fraction = s.digits(); fraction == "" || len(fraction) > 9 {
			return false
		}
	}
	if hour == "" || len(hour) > 2 || !isSexagesimal(minute) || !isSexagesimal(second) {
		return false
	}

	s.skipSpaces()
	hours := atoi(hour)
	switch {
	case hours <= 12 && (s.cut("AM") || s.cut("a.m.")):
		hours %= 12
	case hours <= 12 && (s.cut("PM") || s.cut("p.m.")):
		hours = hours%12 + 12
	case hours > 23 || !hasMinute:
		return false
	}

	t.hasClock = true
	t.clock = time.Duration(hours*3600+atoi(minute)*60+atoi(second)) * time.Second
	if fraction != "" {
		t.clock += time.Duration(atoi(fraction + "000000000"[len(fraction):]))
	}

	return true
}

// parseOffset reads an optional offset. It accepts no abbreviation such as CST, because those are not unique.
func (t *writtenTime) parseOffset(s *scanner) bool {
	s.skipSpaces()
	if t.hasOffset = s.cut("Z"); t.hasOffset {
		return true
	}

	t.hasOffset = s.cut("UTC") || s.cut("GMT")
	sign := time.Minute
	if s.cut("-") || s.cut("−") {
		sign = -sign
	} else if !s.cut("+") {
		return true
	}

	hours, minutes := s.digits(), "00"
	if len(hours) == len("0100") {
		hours, minutes = hours[:2], hours[2:]
	} else if s.cut(":") {
		minutes = s.digits()
	}

	t.hasOffset, t.offset = true, sign*time.Duration(atoi(hours)*60+atoi(minutes))
	return hours != "" && len(hours) <= 2 && atoi(hours) < 24 && isSexagesimal(minutes)
}

func isBetween(digits string, least, most int) bool {
	return len(digits) <= 2 && least <= atoi(digits) && atoi(digits) <= most
}

func isSexagesimal(digits string) bool { return len(digits) == 2 && digits < "60" }

// atoi returns 0 for a text that is not a small number.
func atoi(digits string) (n int) {
	if !isDigits(digits) || len(digits) > 9 {
		return 0
	}

	for i := range len(digits) {
		n = n*10 + int(digits[i]-'0')
	}

	return n
}

// scanner consumes a text from its start.
type scanner struct{ rest string }

// cut consumes a prefix in any letter case, if it is there.
func (s *scanner) cut(prefix string) bool {
	if len(s.rest) < len(prefix) || !strings.EqualFold(s.rest[:len(prefix)], prefix) {
		return false
	}

	s.rest = s.rest[len(prefix):]
	return true
}

func (s *scanner) while(matches func(rune) bool) string {
	all := s.rest
	s.rest = strings.TrimLeftFunc(all, matches)
	return all[:len(all)-len(s.rest)]
}

func (s *scanner) digits() string {
	digits := leadingDigits(s.rest)
	s.rest = s.rest[len(digits):]
	return digits
}

func (s *scanner) skipSpaces() { s.while(unicode.IsSpace) }

// isAtFinalPoint reports whether a point follows, and then a space or nothing.
func (s *scanner) isAtFinalPoint() bool { return s.rest == "." || strings.HasPrefix(s.rest, ". ") }

func (s *scanner) gap() string {
	return s.while(func(r rune) bool { return r == '-' || r == '/' || r == '.' || r == ',' || unicode.IsSpace(r) })
}

// datePart consumes a word, or a number with an optional English ordinal suffix.
func (s *scanner) datePart() string {
	digits := s.digits()
	if digits == "" {
		return s.while(unicode.IsLetter)
	}

	if s.rest != "" && s.rest[0] >= 'A' {
		_ = s.cut("st") || s.cut("nd") || s.cut("rd") || s.cut("th")
	}

	return digits
}

func (s *scanner) skipWeekday() {
	ahead := *s
	if word := ahead.while(unicode.IsLetter); word != "" && weekdays[strings.ToLower(word)] {
		ahead.gap()
		*s = ahead
	}
}
