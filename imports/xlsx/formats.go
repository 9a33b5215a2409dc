package xlsx

import (
	"slices"
	"strings"

	"github.com/xuri/excelize/v2"
	"github.com/xuri/nfp"
)

// timeMark begins each cell that has a date or a time. Unicode reserves the character for a program's internal use.
const timeMark = "\ufdd0"

// The formats in which cells are read. plainFormat shows a value as it is.
const (
	plainFormat = "@"
	dateFormat  = `"` + timeMark + `"yyyy-mm-dd hh:mm:ss.000`
	timeFormat  = `"` + timeMark + `"[h]:mm:ss.000`
)

// simplifyFormats replaces the number formats of the workbook in memory by ones that lose nothing. Only its format
// tells a date from a number, and the library's streaming reader, which needs little memory, shows only the result.
func simplifyFormats(book *excelize.File) error {
	if book.Styles == nil || book.Styles.CellXfs == nil {
		return nil
	}

	ids := map[string]*int{}
	for i := range len(book.Styles.CellXfs.Xf) { // without the styles that the loop adds
		style, err := book.GetStyle(i)
		if err != nil {
			return err
		}

		format := replacementOf(style)
		if ids[format] == nil {
			added, err := book.NewStyle(&excelize.Style{CustomNumFmt: &format})
			if err != nil {
				return err
			}

			ids[format] = book.Styles.CellXfs.Xf[added].NumFmtID
		}

		book.Styles.CellXfs.Xf[i].NumFmtID = ids[format]
	}

	return nil
}

// The IDs of the built-in formats of dates and of times. Those from 27 to 36, and from 50 on, are for Asian languages.
var (
	builtInDates = []int{
		14, 15, 16, 17, 22, 27, 28, 29, 30, 31, 36, 50, 51, 52, 53, 54, 57, 58, 71, 72, 73, 74, 77, 81,
	}
	builtInTimes = []int{18, 19, 20, 21, 32, 33, 34, 35, 45, 46, 47, 55, 56, 75, 76, 78, 79, 80}
)

func replacementOf(style *excelize.Style) string {
	switch {
	case style.CustomNumFmt != nil:
		return replacementOfCustom(*style.CustomNumFmt)
	case slices.Contains(builtInDates, style.NumFmt):
		return dateFormat
	case slices.Contains(builtInTimes, style.NumFmt):
		return timeFormat
	default:
		return plainFormat
	}
}

func replacementOfCustom(format string) string {
	if len(format) > 1 && strings.Trim(format, "0") == "" {
		return format + ".###############" // The zeros belong to an ID, such as a postal code.
	}

	var letters string
	parser := nfp.NumberFormatParser()
	for _, section := range parser.Parse(format) {
		for _, token := range section.Items {
			if token.TType == nfp.TokenTypeDateTimes || token.TType == nfp.TokenTypeElapsedDateTimes {
				letters += strings.ToLower(token.TValue)
			}
		}
	}

	switch {
	case letters == "":
		return plainFormat
	case strings.ContainsAny(letters, "hs") && !strings.ContainsAny(letters, "dy"):
		return timeFormat
	default:
		return dateFormat
	}
}

// shortenTime removes the mark from a date or a time, and its last parts if they are zero.
func shortenTime(cell string) string {
	text, isTime := strings.CutPrefix(cell, timeMark)
	if !isTime {
		return cell
	}

	return strings.TrimSuffix(strings.TrimSuffix(text, ".000"), " 00:00:00")
}
