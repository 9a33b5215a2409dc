package listing

import (
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readside/fulltext"
)

// SearchField is a text that is searched, or the same text of each element of a list.
type SearchField struct {
	// Name is its JSON name, such as "title" or "notes.text".
	Name string
	path path
}

// texts returns all texts of a message and of the messages in it, in the order of the schema. Messages that contain
// themselves are entered once.
func texts(m protoreflect.MessageDescriptor) (out []SearchField) {
	var enter func(m protoreflect.MessageDescriptor, at path)
	enter = func(m protoreflect.MessageDescriptor, at path) {
		for _, f := range at {
			if f.ContainingMessage() == m {
				return
			}
		}

		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			p := append(at[:len(at):len(at)], f)
			switch {
			case f.IsMap() || !plain.MatchString(f.JSONName()):
			case f.Kind() == protoreflect.StringKind:
				out = append(out, SearchField{Name: p.name(), path: p})
			case f.Kind() == protoreflect.MessageKind && f.Message().ParentFile().Package() != "google.protobuf":
				enter(f.Message(), p)
			}
		}
	}
	enter(m, nil)
	return out
}

// in calls f with each text at the path.
func (p path) in(m protoreflect.Message, f func(string)) {
	if len(p) == 0 || !m.Has(p[0]) {
		return
	}

	value := func(v protoreflect.Value) {
		if len(p) == 1 {
			f(v.String())
		} else {
			p[1:].in(v.Message(), f)
		}
	}
	if v := m.Get(p[0]); p[0].IsList() {
		for i := range v.List().Len() {
			value(v.List().Get(i))
		}
	} else {
		value(v)
	}
}

// inJSON is in for a message as JSON.
func (p path) inJSON(value gjson.Result, f func(string)) {
	switch {
	case value.Type == gjson.String, value.Type == gjson.Number:
		f(value.String())
	case value.IsArray():
		value.ForEach(func(_, element gjson.Result) bool {
			p.inJSON(element, f)
			return true
		})
	case value.IsObject() && len(p) > 0:
		p[1:].inJSON(value.Get(p[0].JSONName()), f)
	}
}

// A stream can be found by its first words only: a tsvector has no positions after 16,383, and PostgreSQL refuses one
// of more than a megabyte.
const (
	maxWords = 10_000
	maxBytes = 500_000
)

// Ranks is the number of ranks of texts. A word in a text of the first rank counts most.
const Ranks = 4

// rank returns the rank of the i-th of Texts, from 0. The fourth and all later ones have the last.
func (c *List) rank(i int) int {
	if c.alike {
		return Ranks - 1
	}

	return min(i, Ranks-1)
}

// Source calls f with each text of a stream that Searched names.
type Source func(t SearchField, f func(string))

// inMessage returns the texts of a message.
func inMessage(view proto.Message) Source {
	m := view.ProtoReflect()
	return func(t SearchField, f func(string)) { t.path.in(m, f) }
}

// InJSON returns the texts of a row, which must be valid JSON.
func InJSON(row gjson.Result) Source {
	return func(t SearchField, f func(string)) { t.path.inJSON(row, f) }
}

// Words calls f with the terms of a stream's ID and of each text that is searched, and its rank, in the order of the
// ranks.
func (c *List) Words(id event.StreamID, from Source, f func(rank int, terms []fulltext.Token)) {
	tokens := make([]fulltext.Token, 0, 8)
	left := maxWords
	add := func(rank int, text string) {
		tokens = fulltext.Tokens(tokens[:0], text)
		tokens = tokens[:min(len(tokens), left)]
		left -= len(tokens)
		if len(tokens) > 0 {
			f(rank, tokens)
		}
	}
	add(0, string(id))
	for i, t := range c.SearchFields {
		from(t, func(text string) { add(c.rank(i), text) })
	}
}

// Vector returns the same words in the text form of a tsvector. Between two texts, a position is left out, so that no
// phrase spans them.
func (c *List) Vector(id event.StreamID, view proto.Message) string {
	if len(c.SearchFields) == 0 {
		return ""
	}

	var b strings.Builder
	place := 0
	c.Words(id, inMessage(view), func(rank int, terms []fulltext.Token) {
		for _, t := range terms {
			place++
			if b.Len() > maxBytes {
				return
			}

			lexeme(&b, t.Term)
			b.WriteByte(':')
			b.WriteString(strconv.Itoa(place))
			b.WriteByte("ABCD"[rank])
			b.WriteByte(' ')
		}

		place++
	})
	return b.String()
}

// Query returns the text form of a tsquery that matches rows with all these words. A query without terms, such as
// "&", matches nothing.
func Query(asked []fulltext.Word) string {
	if len(asked) > 0 && len(asked[0].Terms) == 0 { // then no word has terms
		return ""
	}

	var q strings.Builder
	for i, w := range asked {
		if i > 0 {
			q.WriteString(" & ")
		}

		q.WriteByte('(')
		for j, term := range w.Terms {
			switch {
			case j > 0 && w.Prefix:
				q.WriteString(" & ")
			case j > 0:
				q.WriteString(" <-> ")
			}

			lexeme(&q, term)
		}

		if w.Prefix {
			q.WriteString(":*")
		}

		q.WriteByte(')')
	}

	return q.String()
}

// lexeme writes a term in quotes. It needs no escaping: terms consist of letters, digits, marks and pictographs.
func lexeme(to *strings.Builder, term string) {
	to.WriteByte('\'')
	to.WriteString(term)
	to.WriteByte('\'')
}

// Highlights returns the passages of a row where words were found, as HTML by the text's name: matches are in <em>, and
// everything else is escaped. row is what the outside sees of a stream, as JSON.
func (c *List) Highlights(id event.StreamID, row []byte, asked []fulltext.Word) map[string][]string {
	const most = 3   // passages of a text
	left := maxBytes // what comes later is not found
	out := map[string][]string{}
	mark := func(name, text string) {
		if len(out[name]) < most && left > 0 {
			text = text[:min(len(text), left)]
			left -= len(text)
			if passage := fulltext.Highlight(text, asked); passage != "" {
				out[name] = append(out[name], passage)
			}
		}
	}
	mark("id", string(id))
	view := gjson.ParseBytes(row)
	for _, t := range c.SearchFields {
		t.path.inJSON(view, func(text string) { mark(t.Name, text) })
	}

	return out
}
