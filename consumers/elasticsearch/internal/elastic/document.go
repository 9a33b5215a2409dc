package elastic

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// Row is a row of a list.
type Row struct {
	ID      event.StreamID
	Version event.Version
	Tenant  string
	// State is the view of the stream, as valid JSON.
	State            string
	Created, Updated time.Time
}

// AppendDocument appends the JSON document for a row to buf. It reads only the needed fields of the state, because
// decoding the whole state is expensive: it would take a third as long as indexing the document.
func AppendDocument(buf []byte, list *listing.List, row Row) []byte {
	state := gjson.Parse(row.State)
	buf = append(buf, '{')
	buf = gjson.AppendJSONString(appendKey(buf, ID), string(row.ID))
	if row.Tenant != "" {
		buf = gjson.AppendJSONString(appendKey(buf, Tenant), row.Tenant)
	}

	buf = strconv.AppendInt(appendKey(buf, Created), row.Created.UnixMicro(), 10)
	buf = strconv.AppendInt(appendKey(buf, Updated), row.Updated.UnixMicro(), 10)
	buf = append(appendKey(buf, "fields"), '{')
	for _, field := range list.Fields {
		if field.Repeated {
			buf = append(appendKey(buf, field.Column), '[')
			field.Values(state, func(text string) { buf = append(appendValue(buf, field, text), ',') })
			buf = append(bytes.TrimSuffix(buf, []byte(",")), ']')
			continue
		}

		value := state.Get(field.Name)
		if field.Kind == listing.Money {
			value = value.Get("amount")
		}

		buf = appendValue(appendKey(buf, field.Column), field, value.String())
	}

	buf = append(buf, '}')
	buf = append(appendKey(buf, "texts"), '{')
	lastRank := -1
	list.Words(row.ID, listing.InJSON(state), func(rank int, terms []fulltext.Token) {
		if rank == lastRank {
			buf[len(buf)-1] = ',' // continue the array of this rank
		} else {
			buf = append(appendKey(buf, ranks[rank]), '[')
			lastRank = rank
		}

		buf = append(appendText(buf, terms), ']')
	})
	return append(buf, "}}"...)
}

// appendKey appends the name of a member to the open JSON object at the end of b.
func appendKey(b []byte, name string) []byte {
	if b[len(b)-1] != '{' {
		b = append(b, ',')
	}

	return append(gjson.AppendJSONString(b, name), ':')
}

// appendText appends the elements of a JSON array by which a text is found: its terms and, if a word has parts, its
// stems and each elision. No phrase spans two elements.
func appendText(b []byte, tokens []fulltext.Token) []byte {
	b = appendTerms(b, tokens, func(t fulltext.Token) string { return t.Term })
	if !slices.ContainsFunc(tokens, fulltext.Token.HasParts) {
		return b
	}

	b = appendTerms(append(b, ','), tokens, fulltext.Token.Stem)
	for _, t := range tokens {
		for _, part := range t.Parts {
			if part != t.Stem() {
				b = gjson.AppendJSONString(append(b, ','), part)
			}
		}
	}

	return b
}

// appendTerms appends a term of each token as one JSON string, with spaces between them. Terms need no escaping (see
// fulltext.Token).
func appendTerms(b []byte, tokens []fulltext.Token, term func(fulltext.Token) string) []byte {
	b = append(b, '"')
	for i, t := range tokens {
		if i > 0 {
			b = append(b, ' ')
		}

		b = append(b, term(t)...)
	}

	return append(b, '"')
}

// Value returns the value of a condition in the form in which the index contains the field.
func Value(f listing.Field, value any) json.RawMessage {
	if t, ok := value.(time.Time); ok {
		value = t.UTC().Format(time.RFC3339Nano)
	}

	return appendValue(nil, f, fmt.Sprint(value))
}

// appendValue appends a field's value as it is indexed. The text of an unset field is empty, and counts as the type's
// zero value, as in SQL.
func appendValue(buf []byte, field listing.Field, text string) []byte {
	switch field.Kind {
	case listing.Enum:
		return strconv.AppendInt(buf, int64(field.Number(text)), 10)
	case listing.Bool:
		return strconv.AppendBool(buf, text == "true")
	case listing.Integer:
		n, _ := strconv.ParseInt(text, 10, 64) // 0 for an invalid number; the nearest int64 if it is out of range
		return strconv.AppendInt(buf, n, 10)
	case listing.Float, listing.Money:
		return strconv.AppendFloat(buf, parseFloat(text), 'g', -1, 64)
	case listing.Time:
		if at, err := time.Parse(time.RFC3339Nano, text); err == nil {
			text = listing.FormatTime(at.Truncate(time.Microsecond))
		}

		return gjson.AppendJSONString(buf, text)
	}

	return gjson.AppendJSONString(buf, Term(text))
}

// maxTerm is the number of characters of a text that are indexed as they are.
const maxTerm = 100

// Term returns the single term under which a whole text is indexed, for filtering and sorting. A long text is shortened
// and ends in a hash, because Lucene rejects terms of more than 32,766 bytes.
func Term(text string) string {
	if utf8.RuneCountInString(text) <= maxTerm {
		return text
	}

	sum := sha256.Sum256([]byte(text))
	return bounded.Runes(text, maxTerm) + fmt.Sprintf("#%x", sum[:8])
}

// NaN is the value that represents NaN in the index. parseFloat keeps all real numbers below this value.
const NaN = math.MaxFloat64

// parseFloat parses a number, and limits it to the range that JSON can hold. NaN is greater than all numbers, as in
// PostgreSQL.
func parseFloat(text string) float64 {
	f, _ := strconv.ParseFloat(text, 64) // 0 if it is not a number, and infinite if it is too large
	if math.IsNaN(f) {
		return NaN
	}

	if f == 0 {
		return 0 // Unlike PostgreSQL, Elasticsearch distinguishes -0 from 0.
	}

	return min(max(f, -math.MaxFloat64), math.Nextafter(NaN, 0))
}
