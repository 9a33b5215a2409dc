package listing

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/schemas"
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
)

// Field is a field by which a collection can be filtered and, unless it is Repeated, sorted.
type Field struct {
	// Name is the field's JSON name, with dots if it is in another message: "dueAt", "address.city".
	Name string
	Kind Kind
	// Schema is the descriptor of the field itself.
	Schema protoreflect.FieldDescriptor
	// Column is the field's name in the SQL view, such as "due_at".
	Column string
	// Repeated means that the field, or a message that it is in, is a list: "tags", "lines.sku". A stream then has any
	// number of values. It matches a filter if one of them does, and cannot be sorted by them.
	Repeated bool
	// IgnoreCase means that the field is a unique text that ignores case, so filters ignore it, too.
	IgnoreCase bool

	path path
}

func kindOf(d protoreflect.FieldDescriptor) (Kind, bool) {
	switch d.Kind() {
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
		switch d.Message().FullName() {
		case "google.protobuf.Timestamp":
			return Time, true
		case "cqrsflow.type.v1.Money":
			return Money, true
		}

		return 0, false
	}

	return Integer, true
}

// PrefixLength is the number of characters of a text that are indexed and sorted by. PostgreSQL refuses index entries
// of more than 2,704 bytes, and a cursor contains the text.
const PrefixLength = "100"

// text returns the expression for the field in a row with the column state, as text; NULL if it is not set.
func (f Field) text() string {
	parts := strings.Split(f.Name, ".")
	if f.Kind == Money {
		parts = append(parts, "amount")
	}

	last := len(parts) - 1
	e := "state"
	for _, p := range parts[:last] {
		e += "->'" + p + "'"
	}

	return e + "->>'" + parts[last] + "'"
}

// SQL returns the expression for the field's value in a row with the column state, exactly as in its index, and the
// SQL type to cast its text form to. Unset fields are missing in the JSON, and count as the type's zero value. An
// index requires immutable expressions, so times are compared as texts. Without the Z at the end, a time with a
// fraction sorts after the same time without one.
func (f Field) SQL() (expression, cast string) {
	switch f.Kind {
	case Bool:
		return "coalesce((" + f.text() + ")::boolean, false)", "boolean"
	case Enum: // by number, so that low, medium and high keep their order
		cases := ""
		for i := range f.Schema.Enum().Values().Len() {
			n := f.Schema.Enum().Values().Get(i).Number()
			cases += fmt.Sprintf("WHEN '%s' THEN %d ", schemas.WordOf(f.Schema.Enum(), n), n)
		}

		return "CASE " + f.text() + " " + cases + "ELSE coalesce(substring(" + f.text() +
			` FROM '^-{0,1}[0-9]{1,10}$')::bigint, 0) END`, "bigint"
	case Integer:
		return "coalesce((" + f.text() + ")::numeric, 0)", "numeric"
	case Money: // an aggregate may record any text as an amount; there is no ? because it stands for arguments
		return "CASE WHEN " + f.text() + ` ~ '^-{0,1}[0-9]{1,60}([.][0-9]{1,20}){0,1}$' THEN (` + f.text() +
			")::numeric ELSE 0 END", "numeric"
	case Float: // NaN and the infinities are texts
		return "coalesce((" + f.text() + ")::double precision, 0)", "double precision"
	case Time:
		return "rtrim(" + f.UntruncatedSQL() + `, 'Z') COLLATE "C"`, "text"
	}

	return "left(" + f.UntruncatedSQL() + ", " + PrefixLength + ")", "text"
}

// Elements returns the expression for the values of a Repeated field, as a JSON array, exactly as in its index. Unset
// fields of messages have none.
func (f Field) Elements() string {
	return `jsonb_path_query_array(state, 'lax $."` + strings.ReplaceAll(f.Name, ".", `"."`) + `"[*]')`
}

// Element returns a value of a Repeated field as JSON, as Elements has it.
func (f Field) Element(text string) string {
	wide := f.Schema.Kind() == protoreflect.Int64Kind || f.Schema.Kind() == protoreflect.Sint64Kind ||
		f.Schema.Kind() == protoreflect.Sfixed64Kind ||
		f.Schema.Kind() == protoreflect.Uint64Kind || f.Schema.Kind() == protoreflect.Fixed64Kind
	if f.Kind == Integer && (!wide || schemas.IsNumber(f.Schema)) {
		return text
	}

	return string(gjson.AppendJSONString(nil, text))
}

// Values calls each with the values of a Repeated field in a row.
func (f Field) Values(row gjson.Result, each func(string)) { f.path.inJSON(row, each) }

// UntruncatedSQL returns the expression for a text that SQL truncates, at its full length, or for the word of an enum.
func (f Field) UntruncatedSQL() string {
	unset := ""
	if f.Kind == Enum {
		unset = f.Word("0")
	}

	return "coalesce(" + f.text() + ", '" + unset + "')"
}

// columns returns the columns that the SQL view has for the field.
func (f Field) columns() []string {
	if f.Repeated {
		cast := "text"
		if f.Kind == Integer {
			cast = "numeric"
		}

		return []string{
			fmt.Sprintf("ARRAY(SELECT jsonb_array_elements_text(%s)::%s) AS %s", f.Elements(), cast, f.Column),
		}
	}

	value, _ := f.SQL()
	switch f.Kind {
	case Text, Enum:
		value = f.UntruncatedSQL()
	case Time:
		value = "(" + f.text() + ")::timestamptz"
	case Money:
		currency := "state->'" + strings.ReplaceAll(f.Name, ".", "'->'") + "'->>'currency'"
		return []string{value + " AS " + f.Column, fmt.Sprintf("coalesce(%s, '') AS %s_currency", currency, f.Column)}
	}

	return []string{value + " AS " + f.Column}
}

// Unspecified is the word of an enum's zero value if that only means that the field is not set.
const Unspecified = "unspecified"

// Number returns the number of an enum's value as JSON has it: a word, a number that the schema does not define, or
// nothing.
func (f Field) Number(text string) int32 {
	if v := schemas.ValueOf(f.Schema.Enum(), text); v != nil {
		return int32(v.Number())
	}

	n, _ := strconv.ParseInt(text, 10, 32) // 0 if it is not set
	return int32(n)
}

// Word returns the word for the number of an enum's value; "" for Unspecified.
func (f Field) Word(number string) string {
	if word := schemas.WordOf(f.Schema.Enum(), protoreflect.EnumNumber(f.Number(number))); word != Unspecified {
		return word
	}

	return ""
}

// FormatTime formats a time as SQL compares it.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.999999999") }

// Param is a request parameter that filters rows: by values equal to it, at least it, or at most it.
type Param struct {
	Name string
	// Compare is "=", ">=" or "<=". With "=", the parameter may be repeated, and a row needs one of its values.
	Compare string
}

// Params returns the parameters that filter by the field, such as customer; total, minTotal and maxTotal; or
// openedFrom and openedTo for openedAt.
func (f Field) Params() []Param {
	if f.Repeated {
		return []Param{{f.Name, "="}}
	}

	switch f.Kind {
	case Integer, Float, Money:
		capital := strings.ToUpper(f.Name[:1]) + f.Name[1:]
		return []Param{{f.Name, "="}, {"min" + capital, ">="}, {"max" + capital, "<="}}
	case Time:
		stem := f.Name
		if s, ok := strings.CutSuffix(stem, "At"); ok && s != "" {
			stem = s
		}

		return []Param{{stem + "From", ">="}, {stem + "To", "<="}}
	}

	return []Param{{f.Name, "="}}
}
