package table

import (
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/spreadsheet"
)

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

const headerAdvice = "--header names the columns of a file that has no header"

func (f *File) findHeader(head, separators string) error {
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
		f.separator, f.header = best.separator, newHeader(best.names, best.line)
		if f.header.reason >= 0 {
			f.header = newHeader(mapped(best.names, spreadsheet.Unescape), best.line)
		}

		err = f.skipTitles(head)
		f.start = best.next
		return err
	case strings.Contains(head, "\x00"):
		return errorAt(0, "the file is not text, or needs an encoding such as --encoding=utf-16le")
	case !strings.Contains(head, "\n"):
		return errorAt(1, "%v", errTooLong)
	case best.line == 0:
		return errorAt(0, "the file has no header with the columns %s; %s", list(best.missing), headerAdvice)
	default:
		return errorAt(0, "the header lacks %s: line %d has %s, and none of the first %d lines has more of the "+
			"required columns; %s", list(best.missing), best.line, list(withoutEmpty(best.names)), headerLines,
			headerAdvice)
	}
}

// skipTitles skips the lines above the header. It refuses one that could be a row of an earlier table.
func (f *File) skipTitles(head string) error {
	reader := f.newReader(f.separator)
	for line := range strings.Lines(head) {
		if f.start.Line == f.header.line {
			break
		}

		reader.seek(f.start, f.start.Offset+int64(len(line)))
		cells, _, _ := reader.record() // A title need not be valid CSV.
		values := len(withoutEmpty(mapped(cells, strings.TrimSpace)))
		if len(cells) >= f.header.width && values > max(1, len(f.header.columns)/2) {
			return errorAt(f.start.Line, "it looks like a row of a table, but the header with the required columns is "+
				"line %d; import each table separately, or use --skip=%d to leave out the lines above that header",
				f.header.line, f.header.line-1)
		}

		f.skipLine(line)
	}

	return nil
}

// useStatedHeader sets the separator that splits most of the first rows into as many cells as Options.Header has.
func (f *File) useStatedHeader(head, separators string) error {
	f.header = newHeader(mapped(f.opts.Header, strings.TrimSpace), 0)
	if missing := missingIn(f.header.names, f.opts.stored()); len(missing) > 0 {
		return errorAt(0, "--header lacks %s", list(missing))
	}
	if hint := separatorHint.FindString(head); hint != "" {
		f.skipLine(hint)
	}

	var best []rune
	most := 0
	for _, separator := range separators {
		switch fitting := f.fittingRows(separator); {
		case fitting > most:
			best, most = []rune{separator}, fitting
		case fitting == most && most > 0:
			best = append(best, separator)
		}
	}

	switch {
	case len(best) == 1 || len(best) > 1 && len(f.header.names) == 1:
		f.separator = best[0]
	case len(best) > 1:
		return errorAt(0, "both %q and %q could separate the columns of --header; add a first line such as sep=%c",
			best[0], best[1], best[1])
	case f.fittingRows(whitespace) > 0:
		f.separator = whitespace
	default:
		return errorAt(0, "--header names %d columns, but none of the first rows has that many", len(f.header.names))
	}

	return nil
}

// fittingRows counts the first rows that have a cell for each column, and at most an empty one after them.
func (f *File) fittingRows(separator rune) (count int) {
	reader := f.newReader(separator)
	reader.seek(f.start, f.size)
	width := len(f.header.names)
	for range headerLines {
		cells, _, _ := reader.record() // Rows reports the errors.
		if len(cells) == width || len(cells) == width+1 && cells[width] == "" {
			count++
		}
	}

	return count
}

// closestLine returns the first line that has all required columns, or else the line that lacks the fewest.
func (f *File) closestLine(head, separators string) (candidate, error) {
	var readers []*reader
	for _, separator := range separators {
		readers = append(readers, f.newReader(separator))
	}

	required := f.opts.stored()
	best, place := candidate{missing: required}, f.start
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
			c := candidate{reader.separator, names, missingIn(names, required), at.Line, reader.next}
			if c.isCloserThan(best) {
				best = c
			}
		}

		place.Offset += int64(len(line))
		place.Line++
		// A line with a single value can be a title that happens to equal the only required column.
		if len(best.missing) == 0 && len(withoutEmpty(best.names)) > 1 || place.Line >= f.start.Line+headerLines {
			break
		}
	}

	return best, nil
}

func missingIn(names, required []string) []string {
	keys := mapped(withoutEmpty(names), func(name string) string { return Key(spreadsheet.Unescape(name)) })
	return slices.DeleteFunc(slices.Clone(required), func(column string) bool {
		return slices.Contains(keys, Key(spreadsheet.Unescape(column)))
	})
}
