package listing

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// Kind determines how the values of a field are compared.
type Kind int

// The kinds of fields. Enums are compared by their numbers, and Money by its amount, whatever the currency.
const (
	Text Kind = iota
	Enum
	Bool
	Integer
	Float
	Time
	Money
	Date
	Decimal
	// Other is the kind of a column that can be neither compared nor sorted, such as a map. See ColumnsOf.
	Other
)

// Field is a field by which a list can be filtered and, unless it is Repeated, sorted.
type Field struct {
	// Name is the field's JSON name, with dots if it is in a nested message: "dueAt", "address.city".
	Name string
	// Kind determines how the values are compared.
	Kind Kind
	// Schema is the descriptor of the field itself.
	Schema protoreflect.FieldDescriptor
	// Column is the field's name in the SQL view, such as "due_at".
	Column string
	// Repeated reports whether the field, or a message that contains it, is repeated: "tags", "lines.sku". A stream
	// then has any number of values, and matches a filter if one of the values matches. Such a field is not sortable.
	Repeated bool
	// IgnoreCase reports whether the field is a case-insensitive unique text. Filters then ignore case, too.
	IgnoreCase bool
	// Alphabetical reports whether a text is sorted by AlphabeticalKey. Other texts are sorted by their code points.
	Alphabetical bool

	// path leads from the view of a stream, or from the row of a table, to the field.
	path path
	// inTable is true if the value is in the column Column of a Table, and not in the JSON of a list.
	inTable bool
	// isKey is true for a part of a Table's key.
	isKey bool
	// isAlwaysSet is true for one of TableOptions.AlwaysSet.
	isAlwaysSet bool
}

// kindOf returns the Kind of a field, or false if the field cannot be listed.
func kindOf(field protoreflect.FieldDescriptor) (Kind, bool) {
	switch field.Kind() {
	case protoreflect.StringKind:
		return Text, true
	case protoreflect.EnumKind:
		return Enum, true
	case protoreflect.BoolKind:
		return Bool, true
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return Float, true
	case protoreflect.BytesKind, protoreflect.GroupKind:
		return 0, false
	case protoreflect.MessageKind:
		switch field.Message().FullName() {
		case "google.protobuf.Timestamp":
			return Time, true
		case "cqrsflow.type.v1.Money":
			return Money, true
		case "google.type.Date":
			return Date, true
		case "google.type.Decimal":
			return Decimal, true
		}

		return 0, false
	}

	return Integer, true
}

// PrefixLength is the number of leading characters of a text by which rows are sorted. The length is limited because
// PostgreSQL rejects entries of more than 2,704 bytes in a B-tree, and because a cursor contains the text.
const PrefixLength = 100

// Prefix returns the SQL expression for the first PrefixLength characters of a text.
func Prefix(text string) string { return "left(" + text + ", " + strconv.Itoa(PrefixLength) + ")" }

// IsTruncated reports whether SQL has only the Prefix of the field's values.
func (f Field) IsTruncated() bool { return f.Kind == Text && !f.isKey }

// IsNullable reports whether SQL can be NULL.
func (f Field) IsNullable() bool {
	if f.inTable {
		return f.Schema.HasPresence() && !f.isKey && !f.isAlwaysSet
	}

	return f.Kind == Time || f.Kind == Date || f.Kind == Decimal
}

// text returns the SQL expression that reads the field as text from the column state. It is NULL if the field is unset.
func (f Field) text() string { return stateText(f.Name) }

func stateText(name string) string {
	parts := strings.Split(name, ".")
	last := len(parts) - 1
	expression := "state"
	for _, part := range parts[:last] {
		expression += "->'" + part + "'"
	}

	return expression + "->>'" + parts[last] + "'"
}

// QuotedColumn returns Column as an SQL identifier, because the name may be a keyword, such as "end".
func (f Field) QuotedColumn() string { return `"` + f.Column + `"` }

// SQL returns the expression by which the field's values are compared. Except for an enum, the field's index has
// exactly this expression. cast is the SQL type to which the text form of a value must be cast for a
// comparison.
//
// In a list, unset fields are missing in the JSON, and count as the type's zero value, unless they are IsNullable.
func (f Field) SQL() (expression, cast string) {
	if f.inTable {
		return f.tableSQL()
	}

	switch f.Kind {
	case Bool:
		return "coalesce((" + f.text() + ")::boolean, false)", "boolean"
	case Enum: // by number, so that low, medium and high keep their order
		return f.NumberSQL(f.text()), "bigint"
	case Integer:
		return "coalesce((" + f.text() + ")::numeric, 0)", "numeric"
	case Money:
		return f.QuotedColumn(), "numeric"
	case Float: // JSON contains NaN and the infinities as texts, which the cast accepts
		return "coalesce((" + f.text() + ")::double precision, 0)", "double precision"
	case Time:
		return f.QuotedColumn(), "timestamptz"
	case Date:
		return dateSQL(f.Name), "date"
	case Decimal:
		return decimalSQL(f.Name), "numeric"
	}

	return Prefix(f.UntruncatedSQL()) + ` COLLATE "C"`, "text" // The order must not depend on the server's locale.
}

// SortSQL is like SQL, for the expression by which rows are sorted.
func (f Field) SortSQL() (expression, cast string) {
	if f.Alphabetical {
		return f.OrderColumn(), "text"
	}

	return f.SQL()
}

// NumberSQL returns the expression for the number of an enum value. word is an expression for the value's JSON form.
func (f Field) NumberSQL(word string) string {
	enum := f.Schema.Enum()
	cases := ""
	for i := range enum.Values().Len() {
		number := enum.Values().Get(i).Number()
		cases += fmt.Sprintf("WHEN '%s' THEN %d ", codec.WordOf(enum, number), number)
	}

	// JSON contains a number instead of a word if the schema does not define the value.
	return "CASE " + word + " " + cases + "ELSE coalesce(substring(" + word +
		` FROM '^-{0,1}[0-9]{1,10}$')::bigint, 0) END`
}

// Elements returns the SQL expression for the values of a Repeated field as a JSON array, exactly as the field's index
// defines it. Unset fields of messages contribute no value.
func (f Field) Elements() string {
	if f.inTable {
		return f.QuotedColumn()
	}

	return `jsonb_path_query_array(state, 'lax $."` + strings.ReplaceAll(f.Name, ".", `"."`) + `"[*]')`
}

// Element returns a value of a Repeated field as JSON, in the form in which the array of Elements contains it.
func (f Field) Element(text string) string {
	// JSON contains 64-bit integers as strings, unless the schema marks the field as a number.
	kind := f.Schema.Kind()
	is64Bit := kind == protoreflect.Int64Kind || kind == protoreflect.Sint64Kind || kind == protoreflect.Sfixed64Kind ||
		kind == protoreflect.Uint64Kind || kind == protoreflect.Fixed64Kind
	if f.Kind == Integer && (!is64Bit || codec.IsNumber(f.Schema)) {
		return text
	}

	return string(gjson.AppendJSONString(nil, text))
}

// Values calls yield for each value of a Repeated field in a row.
func (f Field) Values(row gjson.Result, yield func(string)) { f.path.eachInJSON(row, yield) }

// UntruncatedSQL returns the SQL expression for the full text of a field, whereas Field.SQL truncates the text. For an
// enum, the expression yields the word of the value.
func (f Field) UntruncatedSQL() string {
	if f.inTable {
		return f.QuotedColumn()
	}

	unset := ""
	if f.Kind == Enum {
		unset = f.Word("0")
	}

	return "coalesce(" + f.text() + ", '" + unset + "')"
}

// column is a column of the SQL view.
type column struct{ name, expression string }

// columns returns the columns that the SQL view has for the field. A condition on a column can use an index
// only if the index has exactly the same expression (see List.ColumnIndex).
func (f Field) columns() []column {
	if f.Repeated {
		return []column{{f.Column, f.Elements()}}
	}

	value, _ := f.SQL()
	switch f.Kind {
	case Text, Enum:
		value = f.UntruncatedSQL()
	case Money:
		currency := "state->'" + strings.ReplaceAll(f.Name, ".", "'->'") + "'->>'currency'"
		return []column{{f.Column, value}, {f.Column + "_currency", "coalesce(" + currency + ", '')"}}
	}

	return []column{{f.Column, value}}
}

// hasColumn reports whether one of the field's columns has a name.
func (f Field) hasColumn(name string) bool {
	return slices.ContainsFunc(f.columns(), func(c column) bool { return c.name == name })
}

// Unspecified is the word (the name in JSON) of an enum's zero value, if that value only means "not set".
const Unspecified = "unspecified"

// Number returns the number of an enum value. text is the JSON form of the value: a word, a number that the schema does
// not define, or empty if the field is unset.
func (f Field) Number(text string) int32 {
	if v := codec.ValueOf(f.Schema.Enum(), text); v != nil {
		return int32(v.Number())
	}

	n, _ := strconv.ParseInt(text, 10, 32) // 0 if it is not set
	return int32(n)
}

// Word returns the word (the name in JSON) for the number of an enum value. It returns "" for Unspecified.
func (f Field) Word(number string) string {
	if word := codec.WordOf(f.Schema.Enum(), protoreflect.EnumNumber(f.Number(number))); word != Unspecified {
		return word
	}

	return ""
}

// FormatTime formats a time as a text that sorts in the order of time.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.999999999") }

// Param is a request parameter that filters rows by an exact value, a minimum or a maximum.
type Param struct {
	Name string
	// Compare is "=", ">=" or "<=". With "=", the parameter may be repeated, and a row must match one value.
	Compare string
}

// Params returns the parameters that filter by the field, for example:
//   - for the text "customer": customer
//   - for the number "total": total, minTotal and maxTotal
//   - for the time "openedAt": openedFrom and openedTo
//   - for the date "day": day, dayFrom and dayTo
func (f Field) Params() []Param {
	if f.Kind == Other {
		return nil
	}
	if f.Repeated {
		return []Param{{f.Name, "="}}
	}

	switch f.Kind {
	case Integer, Float, Money, Decimal:
		capitalized := strings.ToUpper(f.Name[:1]) + f.Name[1:]
		return []Param{{f.Name, "="}, {"min" + capitalized, ">="}, {"max" + capitalized, "<="}}
	case Time:
		stem := f.Name
		if trimmed, ok := strings.CutSuffix(stem, "At"); ok && trimmed != "" {
			stem = trimmed
		}

		return []Param{{stem + "From", ">="}, {stem + "To", "<="}}
	case Date:
		return []Param{{f.Name, "="}, {f.Name + "From", ">="}, {f.Name + "To", "<="}}
	}

	return []Param{{f.Name, "="}}
}

// EnumWords returns the names of an enum's values as they appear in JSON, except for Unspecified.
func EnumWords(enum protoreflect.EnumDescriptor) []string {
	var words []string
	for i := range enum.Values().Len() {
		word := codec.WordOf(enum, enum.Values().Get(i).Number())
		if word != Unspecified {
			words = append(words, word)
		}
	}

	return words
}
