package table

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// reasonColumn is the column that a [Writer] adds.
const reasonColumn = "import_error"

const repeatedName = "several columns have this name; rename one, or replace the header with --skip and --header"

// header has the names of the cells of a row: the header of CSV, or the names of the members of a JSON object.
type header struct {
	line     int64           // 0 if the names are not in the file
	names    []string        // one for each cell; can be empty
	columns  []string        // names, without repetitions, the empty ones and reasonColumn
	indexes  map[string]int  // by Key, for columns
	repeated map[string]bool // by Key; these columns cannot be read
	reason   int             // the index of reasonColumn, or -1
	width    int             // the number of cells up to the last one that has a name
}

func newHeader(names []string, line int64) *header {
	h := &header{line: line, names: names, indexes: map[string]int{}, repeated: map[string]bool{}, reason: -1}
	reasonKey := Key(reasonColumn)
	for i, name := range names {
		if name == "" {
			continue
		}

		h.width = i + 1
		key := Key(name)
		switch _, isTaken := h.indexes[key]; {
		case key == reasonKey:
			h.reason = i
		case isTaken:
			h.repeated[key] = true
		default:
			h.indexes[key] = i
			h.columns = append(h.columns, name)
		}
	}

	return h
}

func (h *header) index(column string) (int, bool) {
	// Most callers spell the name as the file does, and comparing some names is faster than computing a Key.
	const some = 32
	if i := slices.Index(h.names[:min(h.width, some)], column); i >= 0 && i != h.reason && column != "" {
		return i, true
	}

	var buffer [64]byte // keeps the key off the heap
	i, found := h.indexes[string(appendKey(buffer[:0], column))]
	return i, found
}

// Key returns the form in which names are compared. It has no letter case, spaces, underscores or hyphens.
func Key(name string) string { return string(appendKey(nil, name)) }

// CompareNames orders the names of columns by their [Key].
func CompareNames(a, b string) int { return strings.Compare(Key(a), Key(b)) }

func appendKey(key []byte, name string) []byte {
	start := len(key)
	for i := range len(name) {
		switch b := name[i]; {
		case b >= utf8.RuneSelf:
			return append(key[:start], unicodeKey(name)...)
		case 'A' <= b && b <= 'Z':
			key = append(key, b-'A'+'a')
		case b > ' ' && b != '_' && b != '-':
			key = append(key, b)
		}
	}

	return key
}

func unicodeKey(name string) string {
	return strings.Map(func(r rune) rune {
		if r <= ' ' || r == '_' || r == '-' || unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) {
			return -1
		}

		return r
	}, cases.Fold().String(norm.NFKC.String(name)))
}

// list returns names for a message.
func list(names []string) string {
	const most = 30
	var quoted []string
	for _, name := range names[:min(len(names), most)] {
		quoted = append(quoted, fmt.Sprintf("%.60q", name))
	}
	if len(names) > most {
		quoted = append(quoted, "…")
	}

	return strings.Join(quoted, ", ")
}
