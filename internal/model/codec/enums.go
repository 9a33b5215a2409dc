package codec

import (
	"strconv"
	"strings"
	"unicode"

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
