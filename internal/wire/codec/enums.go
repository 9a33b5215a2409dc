package codec

import (
	"encoding/json"
	"strconv"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Word implements schemas.Word.
func Word(value protoreflect.Enum) string { return WordOf(value.Descriptor(), value.Number()) }

// WordOf is like [Word], but takes a descriptor and a number. The word is the value's name in lower case, without the
// prefix that all values of the enum share.
func WordOf(enum protoreflect.EnumDescriptor, number protoreflect.EnumNumber) string {
	value := enum.Values().ByNumber(number)
	if value == nil {
		return strconv.Itoa(int(number))
	}

	return strings.ToLower(strings.TrimPrefix(string(value.Name()), prefixOf(enum)))
}

// prefixOf returns the common prefix of the values of an enum. It is the text before UNSPECIFIED in the name of the
// first value, or otherwise the name of the enum in upper snake case.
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

// ValueOf returns the enum value with the given [Word], or nil if there is none.
func ValueOf(enum protoreflect.EnumDescriptor, word string) protoreflect.EnumValueDescriptor {
	for i := range enum.Values().Len() {
		if v := enum.Values().Get(i); WordOf(enum, v.Number()) == word {
			return v
		}
	}

	return nil
}

// replaceEnumWords replaces the enum words in a JSON message with the value names that protobuf JSON requires. It
// returns nil if data is not valid JSON or contains no enum words.
func replaceEnumWords(data []byte, d protoreflect.MessageDescriptor) []byte {
	if !json.Valid(data) {
		return nil
	}

	r := wordReplacer{data: data}
	r.visitMessage(gjson.ParseBytes(data), d, MaxDepth)
	if r.out == nil {
		return nil
	}

	return append(r.out, data[r.copied:]...)
}

// wordReplacer holds the progress of replaceEnumWords. out is the result for data[:copied].
type wordReplacer struct {
	data   []byte
	out    []byte
	copied int
}

func (r *wordReplacer) visitMessage(object gjson.Result, d protoreflect.MessageDescriptor, levels int) {
	if levels == 0 || !object.IsObject() || d.ParentFile().Package() == "google.protobuf" {
		return
	}

	object.ForEach(func(key, value gjson.Result) bool {
		field := d.Fields().ByJSONName(key.Str)
		if field == nil {
			field = d.Fields().ByTextName(key.Str)
		}
		if field == nil {
			return true
		}

		switch {
		case field.IsMap():
			r.visitElements(value, field.MapValue(), levels)
		case field.IsList():
			r.visitElements(value, field, levels)
		default:
			r.visitValue(value, field, levels)
		}

		return true
	})
}

func (r *wordReplacer) visitElements(container gjson.Result, field protoreflect.FieldDescriptor, levels int) {
	container.ForEach(func(_, element gjson.Result) bool {
		r.visitValue(element, field, levels)
		return true
	})
}

func (r *wordReplacer) visitValue(value gjson.Result, field protoreflect.FieldDescriptor, levels int) {
	if field.Message() != nil {
		r.visitMessage(value, field.Message(), levels-1)
		return
	}

	enum := field.Enum()
	if enum == nil || value.Type != gjson.String {
		return
	}
	if enum.Values().ByName(protoreflect.Name(value.Str)) != nil {
		return // already a name
	}

	enumValue := ValueOf(enum, value.Str)
	if enumValue == nil {
		return
	}

	r.out = append(r.out, r.data[r.copied:value.Index]...)
	r.out = strconv.AppendQuote(r.out, string(enumValue.Name()))
	r.copied = value.Index + len(value.Raw)
}
