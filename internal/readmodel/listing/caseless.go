package listing

import (
	"fmt"
	"strings"
	"sync"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// CaselessValue returns the normalized form of a text, which is the same for texts that differ only in case.
func CaselessValue(text string) string { return norm.NFKD.String(aggregates.Caseless(text)) }

// Caseless returns an SQL expression that computes CaselessValue of the SQL expression text. PostgreSQL's lower depends
// on the locale and does not fold ß, so the expression contains a folding table. That table maps one letter to one
// letter. After Unicode decomposition, only ß folds to two letters, so ß is replaced separately.
func Caseless(text string) string {
	tables := foldTables()
	visible := fmt.Sprintf("regexp_replace(%s, '[[:cntrl:]%s]', '', 'g')", text, tables.invisible)
	folded := fmt.Sprintf("translate(normalize(%s, NFKD), '%s', '%s')", visible, tables.from, tables.to)
	folded = fmt.Sprintf("replace(replace(%s, 'ß', 'ss'), 'ẞ', 'ss')", folded)

	// PostgreSQL's translate is slow, because it searches its table for each character. ASCII texts use lower instead.
	ascii := fmt.Sprintf(`lower(regexp_replace(%s COLLATE "C", '[[:cntrl:]]', '', 'g'))`, text)
	return fmt.Sprintf("CASE WHEN octet_length(%[1]s) = length(%[1]s) THEN %[2]s ELSE %[3]s END", text, ascii, folded)
}

// Folds reports whether Caseless ignores the case of a letter. A table of all letters would exceed PostgreSQL's limit
// of 8 kB for an index definition, so the table ends before the Unicode blocks of rare and historic letters.
func Folds(letter rune) bool { return letter < 0x2000 && !unicode.Is(unicode.Cherokee, letter) }

// folding contains the arguments of PostgreSQL's translate, and a character class of the invisible characters.
type folding struct{ from, to, invisible string }

// foldTables returns the tables that Caseless writes into its SQL expression. They are computed once.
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
