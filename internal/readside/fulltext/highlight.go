package fulltext

import (
	"html"
	"slices"
	"strings"
	"unicode/utf8"
)

// passageBytes is about how much of a long text is shown around its first match, in bytes.
const passageBytes = 160

// Highlight returns the passage of a text where words were found, as HTML: matches are in <em>, and everything else is
// escaped. It is empty if none was found.
func Highlight(text string, asked []Word) string {
	tokens := Tokens(nil, text)
	marked := make([]bool, len(tokens))
	for i := range asked {
		asked[i].mark(tokens, marked)
	}

	first := slices.Index(marked, true)
	if first < 0 {
		return ""
	}

	from, to := passage(text, tokens, first)
	var b strings.Builder
	if from > 0 {
		b.WriteString("… ")
	}

	at := from // several words can stand for one character, such as "㍿"
	for i, t := range tokens {
		if !marked[i] || t.Start < at || t.End > to {
			continue
		}

		b.WriteString(html.EscapeString(text[at:t.Start]))
		b.WriteString("<em>")
		b.WriteString(html.EscapeString(text[t.Start:t.End]))
		b.WriteString("</em>")
		at = t.End
	}

	b.WriteString(html.EscapeString(text[at:to]))
	if to < len(text) {
		b.WriteString(" …")
	}

	return strings.ToValidUTF8(b.String(), string(utf8.RuneError))
}

// mark marks the tokens that the word matches.
func (w *Word) mark(tokens []Token, marked []bool) {
	// The parts of a prefix may be anywhere, those of other words must be next to each other.
	for i := range tokens {
		if w.Prefix {
			for j, term := range w.Terms {
				last := j == len(w.Terms)-1
				marked[i] = marked[i] || tokens[i].Term == term || last && strings.HasPrefix(tokens[i].Term, term)
			}

			continue
		}

		n := len(w.Terms)
		if n > 0 && i+n <= len(tokens) && slices.EqualFunc(tokens[i:i+n], w.Terms, func(t Token, term string) bool {
			return t.Term == term
		}) {
			for j := range n {
				marked[i+j] = true
			}
		}
	}
}

// passage returns which part of a text to show: all of a short one, and of a long one what begins shortly before the
// first match. It begins and ends between words.
func passage(text string, tokens []Token, first int) (from, to int) {
	if len(text) <= passageBytes {
		return 0, len(text)
	}

	begin := tokens[first].Start - passageBytes/3
	for i := first; i >= 0 && tokens[i].Start >= begin; i-- {
		from = tokens[i].Start
	}

	if begin <= 0 {
		from = 0
	}
	if from+passageBytes >= len(text) {
		return from, len(text)
	}

	to = tokens[first].End
	for i := first; i < len(tokens) && tokens[i].End <= from+passageBytes; i++ {
		to = tokens[i].End
	}

	return from, to
}
