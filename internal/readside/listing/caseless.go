package listing

import (
	"fmt"
	"strings"
	"sync"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// CaselessValue returns the text that the expression of Caseless has for all values that equal this one.
func CaselessValue(text string) string { return norm.NFKD.String(aggregates.Caseless(text)) }

// Caseless returns the SQL expression for a text in the form of CaselessValue. PostgreSQL's lower depends on the
// locale and does not fold ß, so the expression has its own table. After decomposition, only ß folds to two letters.
func Caseless(text string) string {
	tables := foldTables()
	visible := fmt.Sprintf("regexp_replace(%s, '[[:cntrl:]%s]', '', 'g')", text, tables.invisible)
	folded := fmt.Sprintf("translate(normalize(%s, NFKD), '%s', '%s')", visible, tables.from, tables.to)
	folded = fmt.Sprintf("replace(replace(%s, 'ß', 'ss'), 'ẞ', 'ss')", folded)

	// translate searches its table for each character, so ASCII texts avoid it.
	ascii := fmt.Sprintf(`lower(regexp_replace(%s COLLATE "C", '[[:cntrl:]]', '', 'g'))`, text)
	return fmt.Sprintf("CASE WHEN octet_length(%[1]s) = length(%[1]s) THEN %[2]s ELSE %[3]s END", text, ascii, folded)
}

// Folds reports whether Caseless ignores the case of a letter. A table of all letters would exceed the 8 kB that
// PostgreSQL has for the definition of an index, so it ends before the blocks of rare and historic letters.
func Folds(letter rune) bool { return letter < 0x2000 && !unicode.Is(unicode.Cherokee, letter) }

// folding has the arguments of PostgreSQL's translate, and the invisible characters as a regular expression's class.
type folding struct{ from, to, invisible string }

var foldTables = sync.OnceValue(func() folding {
	var from, to strings.Builder
	for _, cased := range unicode.CaseRanges {
		for r := rune(cased.Lo); r <= rune(cased.Hi); r++ {
			letter := string(r)
			folded := []rune(CaselessValue(letter))
			if Folds(r) && norm.NFKD.IsNormalString(letter) && len(folded) == 1 && folded[0] != r {
				from.WriteRune(r)
				to.WriteRune(folded[0])
			}
		}
	}

	return folding{from: from.String(), to: to.String(), invisible: characterClass(aggregates.Invisible)}
})

// characterClass returns the content of a bracket expression that matches the characters of the tables.
func characterClass(tables []*unicode.RangeTable) string {
	var class strings.Builder
	add := func(lo, hi, stride uint32) {
		if stride == 1 {
			fmt.Fprintf(&class, "%c-%c", lo, hi)
			return
		}

		for r := lo; r <= hi; r += stride {
			class.WriteRune(rune(r))
		}
	}
	for _, table := range tables {
		for _, r := range table.R16 {
			add(uint32(r.Lo), uint32(r.Hi), uint32(r.Stride))
		}

		for _, r := range table.R32 {
			add(r.Lo, r.Hi, r.Stride)
		}
	}

	return class.String()
}
