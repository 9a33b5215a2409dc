package listing

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
)

// SearchField is a text field that is searched. It may be repeated, or belong to a repeated message.
type SearchField struct {
	// Name is the field's JSON name, such as "title" or "notes.text".
	Name string
	path path
}

// allTextFields returns all text fields of a message and its nested messages, in the order of the schema. A message
// that contains itself is visited only once.
func allTextFields(message protoreflect.MessageDescriptor) (fields []SearchField) {
	var visit func(message protoreflect.MessageDescriptor, parent path)
	visit = func(message protoreflect.MessageDescriptor, parent path) {
		for _, field := range parent {
			if field.ContainingMessage() == message {
				return
			}
		}

		for i := range message.Fields().Len() {
			field := message.Fields().Get(i)
			fieldPath := append(slices.Clip(parent), field)
			switch {
			case field.IsMap() || !plainName.MatchString(field.JSONName()):
				continue
			case field.Kind() == protoreflect.StringKind:
				fields = append(fields, SearchField{Name: fieldPath.name(), path: fieldPath})
			case field.Kind() == protoreflect.MessageKind &&
				field.Message().ParentFile().Package() != "google.protobuf":
				visit(field.Message(), fieldPath)
			}
		}
	}
	visit(message, nil)
	return fields
}

// eachEncoded calls yield for each text at the path in an encoded message.
func (p path) eachEncoded(message []byte, yield func(string)) {
	for number := p[0].Number(); len(message) > 0; {
		var field codec.EncodedField
		switch field, message = codec.NextField(message); {
		case field.Number != number:
		case len(p) == 1:
			yield(string(field.Bytes))
		default:
			p[1:].eachEncoded(field.Bytes, yield)
		}
	}
}

// eachInJSON calls yield for each text or number at the path in the JSON form of a message.
func (p path) eachInJSON(value gjson.Result, yield func(string)) {
	switch {
	case value.Type == gjson.String, value.Type == gjson.Number:
		yield(value.String())
	case value.IsArray():
		value.ForEach(func(_, element gjson.Result) bool {
			p.eachInJSON(element, yield)
			return true
		})
	case value.IsObject() && len(p) > 0:
		p[1:].eachInJSON(value.Get(p[0].JSONName()), yield)
	}
}

// A tsvector (PostgreSQL's type for searchable text) stores no word positions after 16,383, so only the first words of
// a stream keep their order, which phrases need. PostgreSQL rejects a tsvector of more than a megabyte.
const (
	maxWords = 10_000
	maxBytes = 500_000
)

// MayBeLongSQL is a condition that holds for each row of a list with more than maxWords words, and that needs no
// access to its texts. IsLongSQL excludes most of the other rows, by the positions of their words.
var (
	MayBeLongSQL = fmt.Sprintf("bytes > %d", maxWords)
	IsLongSQL    = fmt.Sprintf("EXISTS (SELECT FROM unnest(words) WHERE %d < ANY (positions))", maxWords)
)

// Ranks is the number of ranks, or levels of importance, that search fields can have. A match in a field of the first
// rank has the most weight.
const Ranks = 4

// rank returns the zero-based rank of SearchFields[i]. The fourth field and all later fields share the last rank.
func (l *List) rank(i int) int {
	if l.equalRanks {
		return Ranks - 1
	}

	return min(i, Ranks-1)
}

// Source calls yield for each text that a stream has in a search field.
type Source func(field SearchField, yield func(string))

// inEncoded returns a Source that reads an encoded view.
func inEncoded(view EncodedView) Source {
	return func(field SearchField, yield func(string)) { field.path.eachEncoded(view, yield) }
}

// InJSON returns a Source that reads a row, which must be valid JSON.
func InJSON(row gjson.Result) Source {
	return func(field SearchField, yield func(string)) { field.path.eachInJSON(row, yield) }
}

// Words splits a stream's ID and its searched texts into terms. It calls yield first for the ID, and then for each
// text, in the order of the ranks. After maxWords, each distinct term is a text of its own. yield must not retain
// terms.
func (l *List) Words(id event.StreamID, source Source, yield func(rank int, terms []fulltext.Token)) {
	tokens := make([]fulltext.Token, 0, 8)
	wordsLeft := maxWords
	hasYielded := map[string]bool{} // the terms after maxWords
	add := func(rank int, text string) {
		tokens = fulltext.Tokens(tokens[:0], text)
		ordered := min(len(tokens), wordsLeft)
		wordsLeft -= ordered
		if ordered > 0 {
			yield(rank, tokens[:ordered])
		}

		for i := ordered; i < len(tokens); i++ {
			if !hasYielded[tokens[i].Term] {
				hasYielded[tokens[i].Term] = true
				yield(rank, tokens[i:i+1])
			}
		}
	}
	add(0, string(id))
	for i, field := range l.SearchFields {
		source(field, func(text string) { add(l.rank(i), text) })
	}
}

// Query returns the text form of a tsquery that matches rows with all these words. A query without terms, such as
// "&", matches nothing.
func Query(words []fulltext.Word) string { return query(words, true) }

// QueryInAnyOrder is like Query, but also matches the rows that have the terms of a phrase in other places.
func QueryInAnyOrder(words []fulltext.Word) string { return query(words, false) }

func query(words []fulltext.Word, isOrdered bool) string {
	if len(words) > 0 && len(words[0].Terms) == 0 { // fulltext.Parse returns such a word only if no word has terms
		return ""
	}

	var query strings.Builder
	for i, word := range words {
		if i > 0 {
			query.WriteString(" & ")
		}

		query.WriteByte('(')
		for j, term := range word.Terms {
			switch {
			case j > 0 && (word.Prefix || !isOrdered):
				query.WriteString(" & ")
			case j > 0:
				query.WriteString(" <-> ") // "is followed by"
			}

			if isPhrase := isOrdered && !word.Prefix && len(word.Terms) > 1; isPhrase {
				fmt.Fprintf(&query, "('%[1]s' | '%[1]s%[2]s':*)", term, continuation)
			} else {
				writeLexeme(&query, term)
			}
		}

		if word.Prefix {
			query.WriteString(":*")
		}

		query.WriteByte(')')
	}

	return query.String()
}

// writeLexeme writes a term in quotes. It needs no escaping: terms consist of letters, digits, marks and pictographs.
func writeLexeme(to *strings.Builder, term string) {
	to.WriteByte('\'')
	to.WriteString(term)
	to.WriteByte('\'')
}

// Highlights returns the passages of a row that contain the words, keyed by field name. The passages are HTML: matches
// are in <em>, and everything else is escaped. row is the stream's view as JSON.
func (l *List) Highlights(id event.StreamID, row []byte, words []fulltext.Word) map[string][]string {
	const maxPassages = 3 // per field
	bytesLeft := maxBytes // later text is not indexed
	passages := map[string][]string{}
	mark := func(name, text string) {
		if len(passages[name]) < maxPassages && bytesLeft > 0 {
			text = text[:min(len(text), bytesLeft)]
			bytesLeft -= len(text)
			if passage := fulltext.Highlight(text, words); passage != "" {
				passages[name] = append(passages[name], passage)
			}
		}
	}
	mark("id", string(id))
	view := gjson.ParseBytes(row)
	for _, field := range l.SearchFields {
		field.path.eachInJSON(view, func(text string) { mark(field.Name, text) })
	}

	return passages
}
