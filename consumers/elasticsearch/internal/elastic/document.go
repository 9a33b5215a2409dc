package elastic

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readside/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
)

// Row is a row of a collection.
type Row struct {
	ID      event.StreamID
	Version event.Version
	Owner   string
	Tenant  string
	// State is what the outside sees of the stream, as valid JSON.
	State            string
	Created, Updated time.Time
}

// AppendDocument appends what is indexed of a row, as JSON. It reads only what it needs of the state: decoding all of
// it would take a third as long as Elasticsearch needs to index it.
func AppendDocument(b []byte, of *listing.List, r Row) []byte {
	state := gjson.Parse(r.State)
	b = append(b, '{')
	b = gjson.AppendJSONString(member(b, ID), string(r.ID))
	b = gjson.AppendJSONString(member(b, Owner), r.Owner)
	if r.Tenant != "" {
		b = gjson.AppendJSONString(member(b, Tenant), r.Tenant)
	}

	b = strconv.AppendInt(member(b, Created), r.Created.UnixMicro(), 10)
	b = strconv.AppendInt(member(b, Updated), r.Updated.UnixMicro(), 10)
	b = append(member(b, "fields"), '{')
	for _, f := range of.Fields {
		if f.Repeated {
			b = append(member(b, f.Column), '[')
			f.Values(state, func(text string) { b = append(appendValue(b, f, text), ',') })
			b = append(bytes.TrimSuffix(b, []byte(",")), ']')
			continue
		}

		value := state.Get(f.Name)
		if f.Kind == listing.Money {
			value = value.Get("amount")
		}

		b = appendValue(member(b, f.Column), f, value.String())
	}

	b = append(member(append(b, '}'), "texts"), '{')
	last := -1
	of.Words(r.ID, listing.InJSON(state), func(rank int, terms []fulltext.Token) {
		if rank == last {
			b[len(b)-1] = ',' // the list goes on
		} else {
			b = append(member(b, ranks[rank]), '[')
			last = rank
		}

		b = append(appendTerms(b, terms), ']')
	})
	return append(b, "}}"...)
}

// member begins a member of the object that b ends in.
func member(b []byte, name string) []byte {
	if b[len(b)-1] != '{' {
		b = append(b, ',')
	}

	return append(gjson.AppendJSONString(b, name), ':')
}

// appendTerms appends one text with spaces between the terms. They need no escaping (fulltext.Token).
func appendTerms(b []byte, terms []fulltext.Token) []byte {
	b = append(b, '"')
	for i, t := range terms {
		if i > 0 {
			b = append(b, ' ')
		}

		b = append(b, t.Term...)
	}

	return append(b, '"')
}

// Value returns the value of a condition as the field is indexed.
func Value(f listing.Field, value any) json.RawMessage {
	if t, ok := value.(time.Time); ok {
		value = listing.FormatTime(t)
	}

	return appendValue(nil, f, fmt.Sprint(value))
}

// appendValue appends a field's value as it is indexed. The text of an unset field is empty, and counts as the type's
// zero value, as in SQL.
func appendValue(b []byte, f listing.Field, text string) []byte {
	switch f.Kind {
	case listing.Enum:
		return strconv.AppendInt(b, int64(f.Number(text)), 10)
	case listing.Bool:
		return strconv.AppendBool(b, text == "true")
	case listing.Integer:
		n, _ := strconv.ParseInt(text, 10, 64) // 0 if it is not a number, and the closest one if it is too large
		return strconv.AppendInt(b, n, 10)
	case listing.Float, listing.Money:
		return strconv.AppendFloat(b, float(text), 'g', -1, 64)
	case listing.Time:
		return gjson.AppendJSONString(b, strings.TrimRight(text, "Z"))
	}

	return gjson.AppendJSONString(b, Term(text))
}

// maxTerm is the number of characters of a text that are indexed as they are.
const maxTerm = 100

// Term returns the term for the whole of a text. Long ones end in a hash, because Lucene refuses terms of more than
// 32,766 bytes.
func Term(text string) string {
	if utf8.RuneCountInString(text) <= maxTerm {
		return text
	}

	sum := sha256.Sum256([]byte(text))
	return short(text) + fmt.Sprintf("#%x", sum[:8])
}

// short returns the beginning of a long text, as SQL indexes it.
func short(text string) string {
	n := 0
	for i := range text {
		n++
		if n > maxTerm {
			return text[:i]
		}
	}

	return text
}

// NaN is the indexed value of NaN, and of no number.
const NaN = math.MaxFloat64

// float returns a number, or the closest one that JSON can hold. NaN is greater than all others, as in PostgreSQL.
func float(text string) float64 {
	f, _ := strconv.ParseFloat(text, 64) // 0 if it is not a number, and infinite if it is too large
	if math.IsNaN(f) {
		return NaN
	}

	return min(max(f, -math.MaxFloat64), math.Nextafter(NaN, 0))
}
