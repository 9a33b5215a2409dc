// Package fulltext turns text into search terms, and parses search queries. Text is analyzed here, in Go, and not by
// the stores: PostgreSQL and Elasticsearch get the same terms, of texts and of queries, so they find the same for the
// same words (ADR 6). The stores only look up terms, count and rank.
package fulltext

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// maxTerm is the longest term, in runes. Longer words are truncated, in texts and queries alike.
const maxTerm = 64

// Token is a word of a text: its term, and where it begins and ends in the text, in bytes. A term has no spaces,
// quotes, backslashes or control characters, so it needs no escaping in SQL or JSON.
type Token struct {
	Term       string
	Start, End int
}

// Tokens appends the words of a text to dst. A word is a run of letters, digits and their marks; an apostrophe inside a
// word is dropped, but separates a French or Italian article from its noun. In scripts that are written without spaces
// (Chinese, Japanese, Thai, Lao, Khmer, Burmese), every character is a word, and adjacent ones are found as phrases. So
// is every pictograph. Terms ignore case, compatibility forms (NFKC, UAX #15) and the marks that writers may leave out
// (see optional): "Ｍüller" and "muller" are the same term. Full Unicode text segmentation (UAX #29) would need a
// dictionary, for little gain.
func Tokens(dst []Token, text string) []Token {
	if norm.NFKC.QuickSpanString(text) == len(text) {
		return segment(dst, text)
	}

	// A compatibility form can stand for several words ("㍿"), or for a part of one character ("ｶﾞ"), so it must be
	// replaced first.
	var plain []byte
	var from, to []int32 // for each byte of plain, the part of the text that it stands for
	for at := 0; at < len(text); {
		end := at + max(1, norm.NFKC.NextBoundaryInString(text[at:], true))
		if part := text[at:end]; part == "™" || part == "℠" { // "Acme™" is not "acmetm"
			plain = append(plain, ' ')
		} else {
			plain = norm.NFKC.AppendString(plain, part)
		}

		for len(from) < len(plain) {
			from = append(from, int32(at))
			to = append(to, int32(end))
		}

		at = end
	}

	first := len(dst)
	dst = segment(dst, string(plain))
	for i := first; i < len(dst); i++ {
		dst[i].Start, dst[i].End = int(from[dst[i].Start]), int(to[dst[i].End-1])
	}

	return dst
}

// segment is Tokens for a text without compatibility forms.
func segment(dst []Token, text string) []Token {
	start := -1 // of the current word; -1 between words
	last := -1  // its end so far
	ascii := true
	flush := func() {
		if start >= 0 {
			if term := normalize(text[start:last], ascii); term != "" {
				dst = append(dst, Token{Term: term, Start: start, End: last})
			}

			start, ascii = -1, true
		}
	}
	for i, r := range text {
		size := 1
		if r >= utf8.RuneSelf {
			size = utf8.RuneLen(r)
			if r == utf8.RuneError {
				_, size = utf8.DecodeRuneInString(text[i:])
			}
		}

		switch classify(r) {
		case word:
			if start < 0 {
				start = i
			}

			last, ascii = i+size, ascii && r < utf8.RuneSelf
		case single:
			flush()
			start = i
			last = i + size
			ascii = false
			// The marks that follow belong to this character.
			j := last
			for j < len(text) {
				m, n := utf8.DecodeRuneInString(text[j:])
				if !unicode.Is(unicode.M, m) {
					break
				}

				j += n
			}

			last = j
			flush()
		case mark:
			if start >= 0 {
				last, ascii = i+size, false
			}
		case joiner:
			// It belongs to the word only between two of its characters.
			if start < 0 || last != i {
				flush()
				continue
			}

			if next, _ := utf8.DecodeRuneInString(text[i+size:]); classify(next) != word || elided(text[start:i]) {
				flush()
				continue
			}

			last, ascii = i+size, false
		case invisible:
			if start >= 0 && last == i {
				last, ascii = i+size, false
			}
		default:
			flush()
		}
	}

	flush()
	return dst
}

// elisions are what is shortened before a vowel in French, Italian and Catalan, in "l'écume" or "dell'arte".
var elisions = map[string]bool{
	"l":      true,
	"d":      true,
	"j":      true,
	"m":      true,
	"t":      true,
	"s":      true,
	"n":      true,
	"c":      true,
	"qu":     true,
	"jusqu":  true,
	"lorsqu": true,
	"puisqu": true,
	"quoiqu": true,
	"un":     true,
	"gl":     true,
	"all":    true,
	"dall":   true,
	"dell":   true,
	"nell":   true,
	"sull":   true,
	"coll":   true,
	"quell":  true,
	"quest":  true,
}

func elided(s string) bool { return len(s) <= len("lorsqu") && elisions[strings.ToLower(s)] }

type class int

const (
	separator class = iota
	word
	single
	mark
	joiner
	invisible
)

func classify(r rune) class {
	if r < utf8.RuneSelf {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9':
			return word
		case r == '\'':
			return joiner
		}

		return separator
	}

	switch {
	case r == '’' || r == 'ʼ' || r == '＇':
		return joiner
	case r >= 0xFE00 && r <= 0xFE0F, unicode.Is(unicode.Cf, r):
		return invisible // variation selectors, soft hyphens, joiners
	case unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Thai, unicode.Lao, unicode.Khmer,
		unicode.Myanmar),
		r >= 0x3005 && r <= 0x3007, r >= 0x30FC && r <= 0x30FE:
		if unicode.Is(unicode.M, r) {
			return mark
		}

		return single
	case unicode.Is(unicode.L, r), unicode.Is(unicode.N, r):
		return word
	case unicode.Is(unicode.M, r):
		return mark
	case unicode.Is(unicode.So, r) && r != utf8.RuneError:
		return single
	}

	return separator
}

// normalize returns the term of a word: compatibility forms decomposed, optional marks removed, case folded.
func normalize(s string, ascii bool) string {
	if ascii {
		return cut(strings.ToLower(s))
	}

	s = norm.NFKD.String(s)
	s = strings.Map(func(r rune) rune {
		if optional(r) {
			return -1
		}

		switch classify(r) {
		case separator, joiner, invisible:
			return -1
		}

		return r
	}, s)
	return cut(fold(s))
}

// optional reports whether a word is the same without a mark: accents, the vowel points of Hebrew, Arabic and Syriac,
// the nukta of Indic scripts, and the Arabic tatweel, which only stretches a word. Marks that are part of the spelling
// stay: Indic and Southeast Asian vowels, viramas and tones, and the voicing of kana. The canonical combining class
// (UAX #44, section 5.7.4) tells them apart.
func optional(r rune) bool {
	if !unicode.Is(unicode.M, r) {
		return r == 0x640
	}

	switch class := norm.NFD.PropertiesString(string(r)).CCC(); {
	case class == 0:
		return r == 0x34F || unicode.In(r, unicode.Me, unicode.Variation_Selector)
	case class == 8, class == 9, class >= 84 && class <= 132:
		return false
	}

	return true
}

// unspaced reports whether a term is a character of a script without spaces, or a pictograph.
func unspaced(term string) bool {
	r, _ := utf8.DecodeRuneInString(term)
	return classify(r) == single
}

// letters are the Latin ones that Unicode does not decompose into a plain letter and a mark.
var letters = strings.NewReplacer("ø", "o", "Ø", "o", "ł", "l", "Ł", "l", "đ", "d", "Đ", "d", "ð", "d", "Ð", "d", "ħ",
	"h", "Ħ", "h",
	"ŧ", "t", "Ŧ", "t", "ı", "i", "æ", "ae", "Æ", "ae", "œ", "oe", "Œ", "oe", "þ", "th", "Þ", "th",
	"ŋ", "n", "Ŋ", "n", "ə", "e", "Ə", "e", "ɛ", "e", "Ɛ", "e", "ɔ", "o", "Ɔ", "o", "ɨ", "i", "Ɨ", "i", "ɓ", "b", "Ɓ",
	"b",
	"ɗ", "d", "Ɗ", "d", "ƙ", "k", "Ƙ", "k", "ƴ", "y", "Ƴ", "y", "ƶ", "z", "Ƶ", "z")

// fold ignores case, and replaces letters by their plain forms.
func fold(s string) string {
	// A Caser must not be shared between goroutines; creating one is cheap.
	return norm.NFC.String(cases.Fold().String(letters.Replace(s)))
}

func cut(s string) string {
	if len(s) <= maxTerm {
		return s
	}

	n := 0
	for i := range s {
		n++
		if n > maxTerm {
			return s[:i]
		}
	}

	return s
}

// Terms returns the terms of a text.
func Terms(text string) []string {
	tokens := Tokens(nil, text)
	terms := make([]string, len(tokens))
	for i := range tokens {
		terms[i] = tokens[i].Term
	}

	return slices.Clip(terms)
}
