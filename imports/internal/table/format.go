package table

import (
	"fmt"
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

	head := string(buffer)
	if firstLine, _, _ := strings.Cut(head, "\n"); strings.Contains(firstLine, reasonColumn) {
		f.opts.Skip, f.opts.Header = 0, nil
	}

	f.start = Place{Line: 1, Number: 1}
	for line := range strings.Lines(head) {
		if f.start.Line > int64(f.opts.Skip) {
			break
		}

		f.skipLine(line)
	}

	switch table := head[f.start.Offset:]; {
	case strings.TrimSpace(table) == "" && f.opts.Skip > 0:
		return errorAt(0, "--skip leaves no rows in the first 4 MiB of the file")
	case strings.TrimSpace(table) == "" && f.size <= maxRowBytes:
		return errorAt(0, "the file is empty")
	case jsonArray.MatchString(table):
		return errorAt(0, "the file is a JSON array, but must have one object on each line; "+
			"jq -c '.[]' converts it to JSON Lines")
	case jsonObject.MatchString(table) && f.opts.Header != nil:
		return errorAt(0, "--header is for CSV, but the file has JSON Lines")
	case jsonObject.MatchString(table):
		f.separator = jsonLines
		return f.checkMembers()
	case f.opts.sheet != "":
		return f.findColumns(table, string(SheetSeparator))
	default:
		return f.findColumns(table, separatorsOf(head))
	}
}

// skipLine moves the start of the rows past the line at which it is.
func (f *File) skipLine(line string) {
	hasText := strings.Trim(line, csvSeparators+" \"\n") != "" && !separatorHint.MatchString(line)
	if hasText && len(f.skipped) < headerLines {
		text := fmt.Sprintf("%.80s", strings.TrimRight(line, csvSeparators+" \n"))
		f.skipped = append(f.skipped, SkippedLine{f.start.Line, text})
	}

	f.start.Offset += int64(len(line))
	f.start.Line++
}

func separatorsOf(head string) string {
	if hint := separatorHint.FindStringSubmatch(head); hint != nil {
		return hint[1]
	}

	return csvSeparators
}

// findColumns sets the separator and the header of CSV. head is the text at the start of the rows.
func (f *File) findColumns(head, separators string) (err error) {
	if f.opts.Header == nil {
		err = f.findHeader(head, separators)
	} else {
		err = f.useStatedHeader(head, separators)
	}
	if err != nil {
		return err
	}

	for _, column := range f.opts.stored() {
		if f.header.repeated[Key(column)] {
			return &Error{Line: f.header.line, Column: column, Message: repeatedName}
		}
	}

	return f.checkFixed(f.header, f.header.line)
}

// checkFixed refuses a fixed value that would replace those of a column.
func (f *File) checkFixed(h *header, line int64) error {
	for column := range f.opts.Fixed {
		if _, exists := h.index(column); exists {
			return errorAt(line, "--set names %.60q, but the file has such a column", column)
		}
	}

	return nil
}

// checkMembers refuses JSON Lines in which no row has one of the required columns.
func (f *File) checkMembers() error {
	missing := f.opts.stored()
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
