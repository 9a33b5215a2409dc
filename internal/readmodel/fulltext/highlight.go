package fulltext

import (
	"html"
	"slices"
	"strings"
	"unicode/utf8"
)

// passageBytes is the approximate number of bytes of a long text that are shown around its first match.
const passageBytes = 160

// Highlight returns the passage of a text that contains the words, as HTML: matches are in <em>, and everything else is
// escaped. The result is empty if the text contains none of the words.
func Highlight(text string, words []Word) string {
	tokens := Tokens(nil, text)
	marked := make([]bool, len(tokens))
	for i := range words {
		words[i].mark(tokens, marked)
	}

	first := slices.Index(marked, true)
	if first < 0 {
		return ""
	}

	from, to := passage(text, tokens, first)
	var out strings.Builder
	if from > 0 {
		out.WriteString("… ")
	}

	// written is the offset in text up to which the output is complete. Tokens that begin before it are skipped. Tokens
	// can overlap, because one character such as "㍿" can stand for several words.
	written := from
	for i, token := range tokens {
		if !marked[i] || token.Start < written || token.End > to {
			continue
		}

		out.WriteString(html.EscapeString(text[written:token.Start]))
		out.WriteString("<em>")
		out.WriteString(html.EscapeString(text[token.Start:token.End]))
		out.WriteString("</em>")
		written = token.End
	}

	out.WriteString(html.EscapeString(text[written:to]))
	if to < len(text) {
		out.WriteString(" …")
	}

	return strings.ToValidUTF8(out.String(), string(utf8.RuneError))
}

// mark marks the tokens that the word matches.
func (w *Word) mark(tokens []Token, marked []bool) {
	if w.Prefix {
		// In a prefix search, the word's terms need not be next to each other, and only the last term may be
		// incomplete.
		for i, token := range tokens {
			for j, term := range w.Terms {
				isLast := j == len(w.Terms)-1
				if token.has(term) || (isLast && token.hasPrefix(term)) {
					marked[i] = true
				}
			}
		}

		return
	}

	// The terms of a word that is not a prefix must be next to each other.
	length := len(w.Terms)
	for start := 0; start+length <= len(tokens); start++ {
		if slices.EqualFunc(tokens[start:start+length], w.Terms, Token.has) {
			for i := range length {
				marked[start+i] = true
			}
		}
	}
}

func (t Token) has(term string) bool { return t.Term == term || slices.Contains(t.Parts, term) }

func (t Token) hasPrefix(prefix string) bool {
	begins := func(term string) bool { return strings.HasPrefix(term, prefix) }
	return begins(t.Term) || slices.ContainsFunc(t.Parts, begins)
}

// passage returns the byte range of a text to show. A short text is shown completely. The passage of a long text begins
// shortly before the first match, and never cuts a word. firstMatch is the index of the first matching token.
func passage(text string, tokens []Token, firstMatch int) (from, to int) {
	if len(text) <= passageBytes {
		return 0, len(text)
	}

	earliestStart := tokens[firstMatch].Start - passageBytes/3
	for i := firstMatch; i >= 0 && tokens[i].Start >= earliestStart; i-- {
		from = tokens[i].Start
	}

	if earliestStart <= 0 {
		from = 0
	}
	if from+passageBytes >= len(text) {
		return from, len(text)
	}

	to = tokens[firstMatch].End
	for i := firstMatch; i < len(tokens) && tokens[i].End <= from+passageBytes; i++ {
		to = tokens[i].End
	}

	return from, to
}
