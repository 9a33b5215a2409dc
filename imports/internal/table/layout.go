package table

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// dateLayout contains the parts of a layout such as DD.MM.YY. A part is a run of Y, M or D, or literal text.
type dateLayout []string

var (
	layoutPart = regexp.MustCompile(`Y+|M+|D+|[^YMD]+`)
	// sortedFields matches the fields of a complete layout, in alphabetical order.
	sortedFields = regexp.MustCompile(`^DD? MM? (YY|YYYY)$`)
)

// parseLayout returns nil for the empty text.
func parseLayout(text string) (dateLayout, error) {
	layout := dateLayout(layoutPart.FindAllString(strings.ToUpper(text), -1))
	fields := slices.DeleteFunc(slices.Clone(layout), func(part string) bool { return !isLayoutField(part) })
	slices.Sort(fields)
	if text != "" && !sortedFields.MatchString(strings.Join(fields, " ")) {
		return nil, fmt.Errorf("%w: --date-layout %.60q must have one of YYYY and YY, one of MM and M, and one of DD "+
			"and D, as in YYMMDD; a time of day after the date needs no layout", event.ErrInvalid, text)
	}

	return layout, nil
}

func isLayoutField(part string) bool { return strings.ContainsAny(part, "YMD") }

// parseTime reads a time in the layout of the options, if they have one. The spelling 2010-12-03 is always accepted.
func (f *File) parseTime(text string) (writtenTime, error) {
	if f.layout == nil {
		return parseTime(text)
	}

	s := scanner{text}
	t, matches, err := f.layout.parseDate(&s)
	if matches && err == nil {
		return t.withClock(&s)
	}
	if matches {
		return t, err
	}
	if beginsWithISODate(text) {
		return parseTime(text)
	}

	return t, fmt.Errorf("does not have the layout %s", f.opts.DateLayout)
}

func (l dateLayout) parseDate(s *scanner) (t writtenTime, matches bool, err error) {
	for _, part := range l {
		if !isLayoutField(part) {
			if !s.cut(part) {
				return t, false, nil
			}

			continue
		}

		digits := leadingDigits(s.rest)
		digits = digits[:min(len(digits), max(len(part), 2))] // M and D have one or two digits.
		if len(digits) < len(part) {
			return t, false, nil
		}

		s.rest = s.rest[len(digits):]
		switch part[0] {
		case 'Y':
			t.year, err = parseYear(digits)
		case 'M':
			t.month = atoi(digits)
		default:
			t.day = atoi(digits)
		}
	}

	// Further digits can only be a time of day, as in 930101082600.
	further := len(leadingDigits(s.rest))
	matches = further == 0 || further == len("0826") || further == len("082600")
	return t, matches, err
}
