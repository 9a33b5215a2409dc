package fulltext

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/cqrsflow/cqrsflow/event"
)

const (
	// MaxQuery is the maximum length of a query, in characters.
	MaxQuery = 1000
	// MaxWords is the maximum number of words in a query.
	MaxWords = 32
)

// Word is a word or a phrase that must be found.
type Word struct {
	// Terms are the normalized parts of the word. They must be next to each other in a text. A Word without terms, such
	// as "&", matches nothing.
	Terms []string
	// Stems has Token.Stem for each term of a phrase. It is nil if they equal Terms, and for a single term.
	Stems []string
	// Prefix reports whether the last term also matches longer terms that begin with it. The other terms may then be
	// anywhere in the texts. In a script without spaces, each character is a term and the characters must be adjacent,
	// so Prefix is never set for several such characters.
	Prefix bool
}

// Parse splits a query into words. Text in quotes is one phrase. The last word, unless it is quoted, and words that
// end with a * match as prefixes. Errors wrap event.ErrMalformed and call the query "q", after the HTTP parameter.
func Parse(q string) ([]Word, error) {
	if !utf8.ValidString(q) {
		return nil, fmt.Errorf("%w: q is not UTF-8", event.ErrMalformed)
	}

	if n := utf8.RuneCountInString(q); n > MaxQuery {
		return nil, fmt.Errorf("%w: q has %d characters; at most %d are allowed", event.ErrMalformed, n, MaxQuery)
	}

	words := split(q)
	if len(words) > MaxWords {
		return nil, fmt.Errorf("%w: q has %d words; at most %d are allowed", event.ErrMalformed, len(words), MaxWords)
	}

	return words, nil
}

// split implements Parse, without the checks of the limits.
func split(query string) []Word {
	var words []Word
	var withoutTerms []Word // used only if the query has no other words
	add := func(text string, prefix bool) {
		if strings.TrimSpace(text) == "" {
			return
		}

		tokens := Tokens(nil, text)
		parsed := Word{Terms: termsOf(tokens), Prefix: prefix}
		switch {
		case len(parsed.Terms) == 0:
			withoutTerms = append(withoutTerms, parsed)
		case !prefix || !slices.ContainsFunc(parsed.Terms, isUnspaced) || len(parsed.Terms) == 1:
			parsed.Stems = stemsOfPhrase(tokens)
			words = append(words, parsed)
		// The remaining cases are prefixes with characters of a script without spaces, which must be adjacent. If the
		// last term is such a character, it is complete, so no prefix is needed.
		case isUnspaced(parsed.Terms[len(parsed.Terms)-1]):
			words = append(words, Word{Terms: parsed.Terms})
		default: // a phrase, followed by a separate prefix
			last := len(parsed.Terms) - 1
			words = append(words, Word{Terms: parsed.Terms[:last]}, Word{Terms: parsed.Terms[last:], Prefix: true})
		}
	}
	for query = strings.TrimSpace(query); query != ""; query = strings.TrimLeftFunc(query, unicode.IsSpace) {
		if quote, size := utf8.DecodeRuneInString(query); isQuote(quote) {
			text, rest := query[size:], ""
			if end := strings.IndexFunc(text, isQuote); end >= 0 {
				_, size := utf8.DecodeRuneInString(text[end:])
				text, rest = text[:end], text[end+size:]
			}

			const isPrefix = false // a quoted phrase must match exactly
			add(text, isPrefix)
			query = rest
			continue
		}

		end := strings.IndexFunc(query, func(r rune) bool { return unicode.IsSpace(r) || isQuote(r) })
		text, rest := query, ""
		if end >= 0 {
			text, rest = query[:end], query[end:]
		}

		stem := strings.TrimRight(text, "*")
		isPrefix := stem != text || rest == ""
		add(stem, isPrefix)
		query = rest
	}

	if len(words) == 0 {
		return withoutTerms
	}

	return words
}

// stemsOfPhrase returns Word.Stems.
func stemsOfPhrase(tokens []Token) (stems []string) {
	if len(tokens) == 1 || !slices.ContainsFunc(tokens, Token.HasParts) {
		return nil
	}

	for _, token := range tokens {
		stems = append(stems, token.Stem())
	}

	return stems
}

// isQuote reports whether r begins or ends a phrase.
func isQuote(r rune) bool {
	return r == '"' || r == '“' || r == '”' || r == '„' || r == '«' || r == '»'
}
