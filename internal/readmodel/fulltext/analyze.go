// Package fulltext turns text into search terms, and parses search queries. Texts and queries are analyzed in Go, not
// by the stores. PostgreSQL and Elasticsearch therefore receive the same terms and return the same matches. The stores
// only look up terms, count and rank.
package fulltext

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
)

// maxTerm is the maximum length of a term, in runes. Longer words are truncated, in texts and queries alike.
const maxTerm = 64

// Token is a word of a text: its term, and where it begins and ends in the text, in bytes. A term has no spaces,
// quotes, backslashes or control characters, so it needs no escaping in SQL or JSON.
type Token struct {
	Term string
	// Parts are further terms under which the word is found: "l" and "oreal" for "L'Oréal", and "ada" for "Ada's".
	// Most words have none.
	Parts      []string
	Start, End int
}

// HasParts reports whether the word has an elision or a possessive ending.
func (t Token) HasParts() bool { return len(t.Parts) > 0 }

// Stem returns the term of the word without its elisions and its possessive ending.
func (t Token) Stem() string {
	if !t.HasParts() {
		return t.Term
	}

	return t.Parts[len(t.Parts)-1]
}

// Tokens appends the words of a text to dst, and returns the extended slice.
//
// A word is a run of letters, digits and their marks. An apostrophe inside a word is dropped. A French or Italian
// article and its noun are also the Parts of their word. In scripts that are written without spaces (Chinese, Japanese,
// Thai, Lao, Khmer, Burmese), every character is a word, and a search for several adjacent characters is a phrase
// search. Every pictograph is a word, too. Full Unicode text segmentation (UAX #29) would need a dictionary, for little
// gain.
//
// Terms ignore case, compatibility forms (NFKC, UAX #15) and the marks that writers may leave out (see isOptionalMark),
// so "Ｍüller" and "muller" are the same term.
func Tokens(dst []Token, text string) []Token {
	if norm.NFKC.QuickSpanString(text) == len(text) {
		return segment(dst, text)
	}

	// A compatibility form can stand for several words ("㍿"), or for a part of one character ("ｶﾞ"). These forms must
	// therefore be replaced before the text is split into words.
	var normalized []byte
	var starts, ends []int32 // for each byte of normalized, the range of text from which it comes
	for offset := 0; offset < len(text); {
		end := offset + max(1, norm.NFKC.NextBoundaryInString(text[offset:], true))
		if part := text[offset:end]; part == "™" || part == "℠" { // "Acme™" is not "acmetm"
			normalized = append(normalized, ' ')
		} else {
			normalized = norm.NFKC.AppendString(normalized, part)
		}

		for len(starts) < len(normalized) {
			starts = append(starts, int32(offset))
			ends = append(ends, int32(end))
		}

		offset = end
	}

	// Split the normalized text, and then map the offsets of the new tokens back to the original text.
	first := len(dst)
	dst = segment(dst, string(normalized))
	for i := first; i < len(dst); i++ {
		dst[i].Start = int(starts[dst[i].Start])
		dst[i].End = int(ends[dst[i].End-1])
	}

	return dst
}

// segment appends the words of a text to dst, as Tokens does. The text must contain no compatibility forms.
func segment(dst []Token, text string) []Token {
	start := -1   // the offset at which the current word begins; -1 between words
	end := -1     // the offset at which the current word ends so far
	ascii := true // whether the current word contains only ASCII characters

	// flush ends the current word, if there is one, and appends its token.
	flush := func() {
		if start >= 0 {
			if term := normalize(text[start:end], ascii); term != "" {
				token := Token{Term: term, Start: start, End: end}
				if !ascii {
					token.Parts = splitWord(text[start:end])
				}

				dst = append(dst, token)
			}

			start = -1
			ascii = true
		}
	}
	for i, char := range text {
		size := 1
		if char >= utf8.RuneSelf {
			size = utf8.RuneLen(char)
			if char == utf8.RuneError {
				_, size = utf8.DecodeRuneInString(text[i:])
			}
		}

		switch classify(char) {
		case word:
			if start < 0 {
				start = i
			}

			end = i + size
			ascii = ascii && char < utf8.RuneSelf
		case standalone:
			flush()
			start = i
			end = i + size
			ascii = false
			// The marks that follow belong to this character.
			for end < len(text) {
				next, nextSize := utf8.DecodeRuneInString(text[end:])
				if !unicode.Is(unicode.M, next) {
					break
				}

				end += nextSize
			}

			flush()
		case mark:
			if start >= 0 {
				end = i + size
				ascii = false
			}
		case apostrophe:
			// An apostrophe belongs to a word only if it is between two of the word's characters.
			if start < 0 || end != i {
				flush()
				continue
			}

			next, _ := utf8.DecodeRuneInString(text[i+size:])
			if classify(next) != word {
				flush()
				continue
			}

			end = i + size
			ascii = false
		case invisible:
			if start >= 0 && end == i {
				end = i + size
				ascii = false
			}
		default:
			flush()
		}
	}

	flush()
	return dst
}

// elisions are the words that are shortened before a vowel in French, Italian and Catalan, in "l'écume" or "dell'arte".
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

// isElision reports whether s is one of the elisions. "lorsqu" is the longest of them.
func isElision(s string) bool { return len(s) <= len("lorsqu") && elisions[strings.ToLower(s)] }

// cutPossessive removes the ending of an English possessive from a word.
func cutPossessive(text string) (rest string, found bool) {
	if !strings.HasSuffix(text, "s") && !strings.HasSuffix(text, "S") {
		return text, false
	}

	rest = text[:len(text)-1]
	last, size := utf8.DecodeLastRuneInString(rest)
	if classify(last) != apostrophe {
		return text, false
	}

	return rest[:len(rest)-size], true
}

// splitWord returns Token.Parts: the elisions at the beginning of a word, and then its stem.
func splitWord(text string) (parts []string) {
	const maxElisions = 2
	text, isPossessive := cutPossessive(text)
	for range maxElisions {
		i := strings.IndexFunc(text, func(r rune) bool { return classify(r) == apostrophe })
		if i < 0 || !isElision(text[:i]) {
			break
		}

		_, size := utf8.DecodeRuneInString(text[i:])
		parts = append(parts, strings.ToLower(text[:i]))
		text = text[i+size:]
	}

	if parts == nil && !isPossessive {
		return nil
	}

	const isASCII = false // the rest may have any characters
	if rest := normalize(text, isASCII); rest != "" {
		parts = append(parts, rest)
	}

	return parts
}

// class is the role of a character in the segmentation of a text.
type class int

const (
	separator  class = iota // ends a word
	word                    // a letter or a digit
	standalone              // a word by itself, such as a Chinese character or a pictograph
	mark                    // a combining mark
	apostrophe              // joins two parts of a word, as in "don't"
	invisible               // a formatting character
)

// classify returns the class of a character.
func classify(r rune) class {
	if r < utf8.RuneSelf {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9':
			return word
		case r == '\'':
			return apostrophe
		}

		return separator
	}

	switch {
	case r == '’' || r == 'ʼ' || r == '＇':
		return apostrophe
	case r >= 0xFE00 && r <= 0xFE0F, unicode.Is(unicode.Cf, r):
		return invisible // variation selectors, soft hyphens, joiners
	case unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Thai, unicode.Lao, unicode.Khmer,
		unicode.Myanmar),
		r >= 0x3005 && r <= 0x3007, // ideographic iteration mark, closing mark and zero
		r >= 0x30FC && r <= 0x30FE: // Katakana prolonged sound mark and iteration marks
		if unicode.Is(unicode.M, r) {
			return mark
		}

		return standalone
	case unicode.Is(unicode.L, r), unicode.Is(unicode.N, r):
		return word
	case unicode.Is(unicode.M, r):
		return mark
	case unicode.Is(unicode.So, r) && r != utf8.RuneError:
		return standalone
	}

	return separator
}

// normalize returns the term of a word. It decomposes compatibility forms, removes optional marks and folds the case.
// If ascii is true, the word contains only ASCII characters, and needs only lower case.
func normalize(text string, ascii bool) string {
	if ascii {
		return bounded.Runes(strings.ToLower(text), maxTerm)
	}

	text = norm.NFKD.String(text)
	text = strings.Map(func(r rune) rune {
		if isOptionalMark(r) {
			return -1
		}

		switch classify(r) {
		case separator, apostrophe, invisible:
			return -1
		}

		return r
	}, text)
	return bounded.Runes(fold(text), maxTerm)
}

// isOptionalMark reports whether r is a mark that can be left out without changing the word. These marks are accents,
// the vowel points of Hebrew, Arabic and Syriac, the nukta of Indic scripts, and the Arabic tatweel, which only
// stretches a word. Marks that are part of the spelling are kept: Indic and Southeast Asian vowels, viramas and tones,
// and the voicing of kana. The canonical combining class (UAX #44, section 5.7.4) distinguishes the two groups.
func isOptionalMark(r rune) bool {
	const (
		arabicTatweel    = 0x640
		graphemeJoiner   = 0x34F
		kanaVoicingClass = 8
		viramaClass      = 9
	)

	if !unicode.Is(unicode.M, r) {
		return r == arabicTatweel
	}

	switch class := norm.NFD.PropertiesString(string(r)).CCC(); {
	case class == 0:
		return r == graphemeJoiner || unicode.In(r, unicode.Me, unicode.Variation_Selector)
	case class == kanaVoicingClass, class == viramaClass:
		return false
	case class >= 84 && class <= 132: // vowels and tones of Telugu, Thai, Lao and Tibetan
		return false
	}

	return true
}

// isUnspaced reports whether a term is a character of a script without spaces, or a pictograph.
func isUnspaced(term string) bool {
	r, _ := utf8.DecodeRuneInString(term)
	return classify(r) == standalone
}

// plainLetters replaces the Latin letters that Unicode does not decompose into a plain letter and a mark.
var plainLetters = strings.NewReplacer(
	"ø", "o", "Ø", "o",
	"ł", "l", "Ł", "l",
	"đ", "d", "Đ", "d", "ð", "d", "Ð", "d",
	"ħ", "h", "Ħ", "h",
	"ŧ", "t", "Ŧ", "t",
	"ı", "i",
	"æ", "ae", "Æ", "ae",
	"œ", "oe", "Œ", "oe",
	"þ", "th", "Þ", "th",
	"ŋ", "n", "Ŋ", "n",
	"ə", "e", "Ə", "e", "ɛ", "e", "Ɛ", "e",
	"ɔ", "o", "Ɔ", "o",
	"ɨ", "i", "Ɨ", "i",
	"ɓ", "b", "Ɓ", "b",
	"ɗ", "d", "Ɗ", "d",
	"ƙ", "k", "Ƙ", "k",
	"ƴ", "y", "Ƴ", "y",
	"ƶ", "z", "Ƶ", "z",
)

// fold removes differences of case, and replaces letters by their plain forms.
func fold(s string) string {
	// A Caser must not be shared between goroutines; creating one is cheap.
	return norm.NFC.String(cases.Fold().String(plainLetters.Replace(s)))
}

func termsOf(tokens []Token) []string {
	terms := make([]string, len(tokens))
	for i := range tokens {
		terms[i] = tokens[i].Term
	}

	return slices.Clip(terms)
}
