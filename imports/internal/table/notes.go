package table

import (
	"fmt"
	"strings"
	"time"
)

// A file of refused rows has only some values of each column, and may be imported without the original's options. So
// each reason ends with notes about how the row was read, which count as evidence:
//
//	out of stock | read with [Date: day first] [Price: decimal comma] [time zone = Europe/Berlin]
//
// The values themselves are not rewritten, because their text can be part of a key.
const (
	notesMarker = "| read with "
	zoneNote    = "[time zone = "
)

var styleNames = map[style]string{
	decimalPoint: "decimal point", decimalComma: "decimal comma", dayFirst: "day first", monthFirst: "month first",
	yearLast: "year last", yearFirst: "year first",
}

func styleNote(column string, convention style) string {
	return "[" + column + ": " + styleNames[convention] + "]"
}

// withNotes returns the content of reasonColumn for a row.
func (r *Row) withNotes(reason string) (string, error) {
	notes, err := r.file.styleNotes("", r)
	if err != nil {
		return "", err
	}

	zone, err := r.zone()
	if err == nil && zone != time.UTC {
		notes = append(notes, zoneNote+zone.String()+"]")
	}

	// The reason can quote a value, which must not pass for a note.
	reason = strings.ReplaceAll(strings.ToValidUTF8(reason, "\ufffd"), notesMarker, "/ read with ")
	if len(notes) == 0 {
		return reason, nil
	}

	return reason + " " + notesMarker + strings.Join(notes, " "), nil
}

// styleNotes returns the notes for the ambiguous values of a row, or of a JSON object inside it.
func (f *File) styleNotes(prefix string, object *Row) (notes []string, err error) {
	const maxDepth = 8 // Each level parses its object again.
	for _, column := range object.header.columns {
		c := object.cell(column)
		column = prefix + column

		var more []string
		if c.kind == '"' {
			more, err = f.notesFor(column, strings.TrimSpace(c.text))
		} else if nested := c.members(); nested != nil && strings.Count(prefix, ".") < maxDepth {
			more, err = f.styleNotes(column+".", nested)
		}
		if err != nil {
			return nil, err
		}

		notes = append(notes, more...)
	}

	return notes, nil
}

func (f *File) notesFor(column, text string) (notes []string, err error) {
	for _, c := range choicesIn(text) {
		known, err := f.known(column, c)
		if err != nil {
			return nil, err
		}

		for convention := decimalPoint; convention <= lastStyle; convention <<= 1 {
			if known&convention != 0 {
				notes = append(notes, styleNote(column, convention))
			}
		}
	}

	return notes, nil
}

// choicesIn returns the choices that the spelling of a value leaves open.
func choicesIn(text string) []choice {
	if n, ok := parseNumber(text); ok && n.ambiguous != 0 {
		return []choice{decimalMark}
	}

	switch t, err := parseTime(text); {
	case err == nil && t.isYearAmbiguous:
		return []choice{dateOrder, yearPlace}
	case err == nil && t.isAmbiguous:
		return []choice{dateOrder}
	default:
		return nil
	}
}

func (r *Row) notes() string {
	if r.header.reason < 0 || r.header.reason >= len(r.cells) {
		return ""
	}

	_, notes, _ := strings.Cut(r.cells[r.header.reason], notesMarker)
	return notes
}

func (r *Row) notedStyles(column string) (noted style) {
	notes := Key(r.notes())
	if notes == "" {
		return 0
	}

	for convention := range styleNames {
		if strings.Contains(notes, Key(styleNote(column, convention))) {
			noted |= convention
		}
	}

	return noted
}

// scanZone returns the zone in the notes of the file, or UTC.
func (f *File) scanZone() (*time.Location, error) {
	var name string
	err := f.scan(func(row *Row) bool {
		_, note, _ := strings.Cut(row.notes(), zoneNote)
		name, _, _ = strings.Cut(note, "]")
		return name == ""
	})
	if err != nil {
		return nil, fmt.Errorf("needs the time zone in the column %s, which cannot be read: %w", reasonColumn, err)
	}

	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("was first read in the unknown time zone %.60q; use --time-zone", name)
	}

	return zone, nil
}
