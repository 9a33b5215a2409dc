package table

import (
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
)

// headerLines is the number of lines in which the header is searched.
const headerLines = 50

// Values of File.separator for the formats that are not CSV.
const (
	whitespace = ' '
	jsonLines  = '{'
)

const csvSeparators = ",;\t|"

var (
	jsonObject    = regexp.MustCompile(`^\s*\{\s*["}]`)
	jsonArray     = regexp.MustCompile(`^\s*\[\s*[{\]]`)
	separatorHint = regexp.MustCompile(`(?i)^"?sep=([,;\t|])"?[,;\t| ]*\n`)
)

// findFormat sets the separator, the header and the start of the rows.
func (f *File) findFormat() error {
	buffer := make([]byte, min(f.size, maxRowBytes))
	if _, err := f.text.ReadAt(buffer, 0); err != nil {
		return temporaryFileError(err)
	}

	switch head := string(buffer); {
	case strings.TrimSpace(head) == "" && f.size <= maxRowBytes:
		return errorAt(0, "the file is empty")
	case jsonArray.MatchString(head):
		return errorAt(0, "the file is a JSON array, but must have one object on each line; "+
			"jq -c '.[]' converts it to JSON Lines")
	case jsonObject.MatchString(head):
		f.separator, f.start = jsonLines, Place{Line: 1, Number: 1}
		return f.checkMembers()
	default:
		return f.findHeader(head)
	}
}

// checkMembers refuses JSON Lines in which no row has one of the required columns.
func (f *File) checkMembers() error {
	missing := slices.Clone(f.opts.Columns)
	var first *Row
	err := f.scan(func(row *Row) bool {
		if first == nil {
			first = row
		}

		missing = slices.DeleteFunc(missing, func(column string) bool { return row.cell(column).exists() })
		return len(missing) > 0
	})
	if err != nil || len(missing) == 0 || first == nil { // Without a readable row, Rows has the better errors.
		return err
	}

	return errorAt(0, "no row has the members %s; line %d has %s",
		list(missing), first.place.Line, list(first.Columns()))
}

// candidate is a line that has been split with one separator, to see whether it is the header.
type candidate struct {
	separator rune
	names     []string
	missing   []string
	line      int64
	next      Place
}

func (c candidate) isCloserThan(other candidate) bool {
	if len(c.missing) != len(other.missing) {
		return len(c.missing) < len(other.missing)
	}

	return len(withoutEmpty(c.names)) > len(withoutEmpty(other.names))
}

func (f *File) findHeader(head string) error {
	separators := csvSeparators
	if hint := separatorHint.FindStringSubmatch(head); hint != nil {
		separators = hint[1]
	}

	best, err := f.closestLine(head, separators)
	if err != nil {
		return err
	}
	if len(best.missing) > 0 {
		spaced, err := f.closestLine(head, string(whitespace))
		if err != nil {
			return err
		}
		if len(spaced.missing) < len(best.missing) {
			best = spaced
		}
	}

	switch {
	case len(best.missing) == 0:
		f.separator, f.start = best.separator, best.next
		f.header, err = newHeader(best.names, best.line)
		if err == nil && f.header.reason >= 0 {
			f.header, err = newHeader(mapped(best.names, unescapeFormula), best.line)
		}
		return err
	case strings.Contains(head, "\x00"):
		return errorAt(0, "the file is not text, or needs an encoding such as --encoding=utf-16le")
	case !strings.Contains(head, "\n"):
		return errorAt(1, "%v", errTooLong)
	case best.line == 0:
		return errorAt(0, "the file has no header with the columns %s", list(best.missing))
	default:
		return errorAt(0, "the header lacks %s: line %d has %s, and none of the first %d lines has more of the "+
			"required columns", list(best.missing), best.line, list(withoutEmpty(best.names)), headerLines)
	}
}

// closestLine returns the first line that has all required columns, or else the line that lacks the fewest.
func (f *File) closestLine(head, separators string) (candidate, error) {
	var readers []*reader
	for _, separator := range separators {
		readers = append(readers, f.newReader(separator))
	}

	best, place := candidate{missing: f.opts.Columns}, Place{Line: 1, Number: 1}
	for line := range strings.Lines(head) {
		for _, reader := range readers {
			if reader.separator == whitespace && strings.ContainsAny(line, csvSeparators) {
				continue // The spaces are inside the names of CSV columns.
			}

			reader.seek(place, f.size)
			names, at, err := reader.record()
			if err != nil && !errors.Is(err, io.EOF) && !isMistake(reader.explain(err, at)) {
				return best, err
			}
			if err != nil {
				continue // A title need not be valid CSV.
			}

			names = mapped(names, strings.TrimSpace)
			c := candidate{reader.separator, names, missingIn(names, f.opts.Columns), at.Line, reader.next}
			if c.isCloserThan(best) {
				best = c
			}
		}

		place.Offset += int64(len(line))
		place.Line++
		// A line with a single value can be a title that happens to equal the only required column.
		if len(best.missing) == 0 && len(withoutEmpty(best.names)) > 1 || place.Line > headerLines {
			break
		}
	}

	return best, nil
}

func missingIn(names, required []string) []string {
	keys := mapped(withoutEmpty(names), func(name string) string { return Key(unescapeFormula(name)) })
	return slices.DeleteFunc(slices.Clone(required), func(column string) bool {
		return slices.Contains(keys, Key(unescapeFormula(column)))
	})
}

func withoutEmpty(texts []string) (result []string) {
	for _, text := range texts {
		if text != "" {
			result = append(result, text)
		}
	}

	return result
}

func mapped(texts []string, change func(string) string) []string {
	result := make([]string, len(texts))
	for i, text := range texts {
		result[i] = change(text)
	}

	return result
}
