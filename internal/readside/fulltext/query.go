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
	// MaxQuery is the longest query, in characters.
	MaxQuery = 1000
	// MaxWords is the most words that a query may have.
	MaxWords = 32
)

// Word is a word or a phrase that must be found.
type Word struct {
	// Terms are its parts, which must be next to each other in a text. A Word without terms, such as "&", matches
	// nothing.
	Terms []string
	// Prefix means that the last of Terms also matches longer terms that begin with it. The other Terms then need only
	// be somewhere in the texts, so it is never set for a word in a script without spaces.
	Prefix bool
}

// Parse splits a query into words. Text in quotes is one phrase. The last word, unless it is quoted, and words that
// end with a * match as prefixes. Errors wrap event.ErrMalformed and begin with "q".
func Parse(q string) ([]Word, error) {
	switch n := utf8.RuneCountInString(q); {
	case !utf8.ValidString(q):
		return nil, fmt.Errorf("%w: q is not UTF-8", event.ErrMalformed)
	case n > MaxQuery:
		return nil, fmt.Errorf("%w: q has %d characters; at most %d are allowed", event.ErrMalformed, n, MaxQuery)
	}

	words := split(q)
	if len(words) > MaxWords {
		return nil, fmt.Errorf("%w: q has %d words; at most %d are allowed", event.ErrMalformed, len(words), MaxWords)
	}

	return words, nil
}

func split(q string) []Word {
	var words []Word
	var bare []Word // without terms; used only if the query has no other words
	add := func(text string, prefix bool) {
		w := Word{Terms: Terms(text), Prefix: prefix}
		switch {
		case strings.TrimSpace(text) == "":
		case len(w.Terms) == 0:
			bare = append(bare, w)
		case !prefix || !slices.ContainsFunc(w.Terms, unspaced) || len(w.Terms) == 1:
			words = append(words, w)
		case unspaced(w.Terms[len(w.Terms)-1]): // its characters must be adjacent, and the last one is whole
			words = append(words, Word{Terms: w.Terms})
		default:
			last := len(w.Terms) - 1
			words = append(words, Word{Terms: w.Terms[:last]}, Word{Terms: w.Terms[last:], Prefix: true})
		}
	}
	for q = strings.TrimSpace(q); q != ""; q = strings.TrimLeftFunc(q, unicode.IsSpace) {
		if quote, size := utf8.DecodeRuneInString(q); isQuote(quote) {
			text, rest := q[size:], ""
			if end := strings.IndexFunc(text, isQuote); end >= 0 {
				_, size := utf8.DecodeRuneInString(text[end:])
				text, rest = text[:end], text[end+size:]
			}

			add(text, false)
			q = rest
			continue
		}

		end := strings.IndexFunc(q, func(r rune) bool { return unicode.IsSpace(r) || isQuote(r) })
		text, rest := q, ""
		if end >= 0 {
			text, rest = q[:end], q[end:]
		}

		stem := strings.TrimRight(text, "*")
		add(stem, stem != text || rest == "")
		q = rest
	}

	if len(words) == 0 {
		return bare
	}

	return words
}

// isQuote reports whether r begins or ends a phrase.
func isQuote(r rune) bool {
	return r == '"' || r == '“' || r == '”' || r == '„' || r == '«' || r == '»'
}
