package schemas

import (
	"encoding/json"
	"strconv"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Word returns an enum value as in JSON, such as "placed" for ORDER_STATUS_PLACED. Use it for attributes, so that
// policies compare the words that callers see. A value that the schema does not define becomes its number.
func Word(value protoreflect.Enum) string { return WordOf(value.Descriptor(), value.Number()) }

// WordOf is Word for a number: the value's name in lower case, without the prefix that the schemas' lint rules require
// of all values.
func WordOf(enum protoreflect.EnumDescriptor, number protoreflect.EnumNumber) string {
	value := enum.Values().ByNumber(number)
	if value == nil {
		return strconv.Itoa(int(number))
	}

	return strings.ToLower(strings.TrimPrefix(string(value.Name()), prefixOf(enum)))
}

// prefixOf returns what precedes UNSPECIFIED in the name of the first value, or else the enum's name in upper snake
// case.
func prefixOf(enum protoreflect.EnumDescriptor) string {
	if prefix, ok := strings.CutSuffix(string(enum.Values().Get(0).Name()), "UNSPECIFIED"); ok {
		return prefix
	}

	var b strings.Builder
	for i, r := range enum.Name() {
		if i > 0 && unicode.IsUpper(r) {
			b.WriteByte('_')
		}

		b.WriteRune(unicode.ToUpper(r))
	}

	return b.String() + "_"
}

// ValueOf returns the value of an enum that has a word, or nil.
func ValueOf(enum protoreflect.EnumDescriptor, word string) protoreflect.EnumValueDescriptor {
	for i := range enum.Values().Len() {
		if v := enum.Values().Get(i); WordOf(enum, v.Number()) == word {
			return v
		}
	}

	return nil
}

// withNames returns a message in JSON with the names of enum values, which protobuf JSON requires, in place of their
// words. It returns nil if there are none.
func withNames(data []byte, d protoreflect.MessageDescriptor) []byte {
	if !json.Valid(data) {
		return nil
	}

	var out []byte
	copied := 0
	var value func(v gjson.Result, f protoreflect.FieldDescriptor, levels int)
	message := func(v gjson.Result, d protoreflect.MessageDescriptor, levels int) {
		if levels == 0 || !v.IsObject() || d.ParentFile().Package() == "google.protobuf" {
			return
		}

		v.ForEach(func(key, v gjson.Result) bool {
			f := d.Fields().ByJSONName(key.Str)
			if f == nil {
				f = d.Fields().ByTextName(key.Str)
			}

			switch {
			case f == nil:
			case f.IsMap():
				v.ForEach(func(_, v gjson.Result) bool { value(v, f.MapValue(), levels); return true })
			case f.IsList():
				v.ForEach(func(_, v gjson.Result) bool { value(v, f, levels); return true })
			default:
				value(v, f, levels)
			}

			return true
		})
	}
	value = func(v gjson.Result, f protoreflect.FieldDescriptor, levels int) {
		if f.Message() != nil {
			message(v, f.Message(), levels-1)
		} else if enum := f.Enum(); enum != nil && v.Type == gjson.String &&
			enum.Values().ByName(protoreflect.Name(v.Str)) == nil {
			if named := ValueOf(enum, v.Str); named != nil {
				out = strconv.AppendQuote(append(out, data[copied:v.Index]...), string(named.Name()))
				copied = v.Index + len(v.Raw)
			}
		}
	}
	message(gjson.ParseBytes(data), d, MaxDepth)
	if out == nil {
		return nil
	}

	return append(out, data[copied:]...)
}
