package personaldata

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// The lengths of values, in letters and digits. docs/reference/personal-data.md states the rules.
const (
	// minValueLength is the length below which a value matches too often by chance.
	minValueLength = 6
	// minEmbeddedLength is the length from which a value also counts as a part of a longer word.
	minEmbeddedLength = 10
)

// fieldText is a string or bytes in a message.
type fieldText struct {
	// field is a path such as "hotel.v1.Booked.rooms.note". It has no keys of maps, because these are data.
	field   string
	text    string
	isBytes bool
}

// textsOf returns the strings, bytes, keys of maps and unknown fields in a message, at any depth and inside Any.
func textsOf(message protoreflect.Message) (texts []fieldText) {
	_ = protorange.Range(message, func(path protopath.Values) error { // the function returns no error
		add := func(text string, isBytes bool) {
			field := string(message.Descriptor().FullName())
			for _, step := range path.Path {
				if step.Kind() == protopath.FieldAccessStep {
					field += "." + string(step.FieldDescriptor().Name())
				}
			}

			texts = append(texts, fieldText{field: field, text: text, isBytes: isBytes})
		}

		last := path.Index(-1)
		if last.Step.Kind() == protopath.MapIndexStep {
			add(last.Step.MapIndex().String(), false)
		}

		switch value := last.Value.Interface().(type) {
		case string:
			add(value, false)
		case []byte:
			add(string(value), true)
		}

		return nil
	})
	return texts
}

// unmarkedTexts clears the personal fields of a message, and returns the texts that are left.
func unmarkedTexts(message proto.Message) []fieldText {
	personal.Clear(message, &cqrsflowv1.Forgotten{AllSubjects: true})
	return textsOf(message.ProtoReflect())
}

// markedTexts returns the texts in the personal fields of a message, by subject. "" stands for the stream.
func markedTexts(message proto.Message) map[string][]fieldText {
	texts := map[string][]fieldText{}
	personal.Each(message, func(parent protoreflect.Message, mark personal.Mark) {
		onlyField := parent.New()
		onlyField.Set(mark.Field, parent.Get(mark.Field))
		subject := mark.SubjectIn(parent)
		texts[subject] = append(texts[subject], textsOf(onlyField)...)
	})
	return texts
}

// foldedText contains the letters and digits of a text, without differences of case and accents.
type foldedText struct {
	letters string
	// isBoundary reports for each offset in letters, and for its end, whether a word begins or ends there.
	isBoundary []bool
}

func fold(text string) foldedText {
	var letters []byte
	isBoundary := []bool{true}
	// Case folding alone would keep the dotless i apart from its capital.
	for _, r := range cases.Fold().String(strings.ToUpper(norm.NFKD.String(text))) {
		switch {
		case unicode.IsMark(r):
		case unicode.IsLetter(r) || unicode.IsNumber(r):
			isWord := isWrittenWithoutSpaces(r)
			isBoundary[len(letters)] = isBoundary[len(letters)] || isWord
			letters = utf8.AppendRune(letters, r)
			isBoundary = append(isBoundary, make([]bool, utf8.RuneLen(r))...)
			isBoundary[len(letters)] = isWord
		default:
			isBoundary[len(letters)] = true
		}
	}

	isBoundary[len(letters)] = true
	return foldedText{letters: string(letters), isBoundary: isBoundary}
}

// isWrittenWithoutSpaces reports whether no space shows where a word with this letter ends.
func isWrittenWithoutSpaces(r rune) bool {
	return r > unicode.MaxLatin1 && unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul,
		unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar)
}

// lengthOf counts letters and digits. A character that stands for a whole syllable counts twice.
func lengthOf(letters string) (length int) {
	for _, r := range letters {
		length++
		if unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana) {
			length++
		}
	}

	return length
}

// valueSet contains values that are searched for. The cost of a search does not depend on their number. The zero
// value is empty.
type valueSet struct {
	values map[string]bool
	// sizes contains the sizes of the values, by their first minValueLength bytes.
	sizes map[string][]int
}

// add adds a text unless it is too short, and returns it in the form in which find reports it.
func (s *valueSet) add(text string) (value string, added bool) {
	value, length := text, len(text) // binary data is compared as it is
	if utf8.ValidString(text) {
		value = fold(text).letters
		length = lengthOf(value)
	}

	if length < minValueLength {
		return "", false
	}

	if s.values == nil {
		s.values, s.sizes = map[string]bool{}, map[string][]int{}
	}

	s.values[value] = true
	if prefix := value[:minValueLength]; !slices.Contains(s.sizes[prefix], len(value)) {
		s.sizes[prefix] = append(s.sizes[prefix], len(value))
	}

	return value, true
}

// find calls found for each occurrence of a value in a text.
func (s *valueSet) find(in fieldText, found func(value string)) {
	folded := fold(in.text)
	s.scan(folded.letters, func(start int, value string) {
		// In an encoded message, the byte beside a value can be a letter by chance.
		isWords := in.isBytes || (folded.isBoundary[start] && folded.isBoundary[start+len(value)])
		if isWords || lengthOf(value) >= minEmbeddedLength {
			found(value)
		}
	})
	if in.isBytes {
		s.scan(in.text, func(_ int, value string) { found(value) })
	}
}

func (s *valueSet) scan(text string, found func(start int, value string)) {
	for start := 0; start+minValueLength <= len(text); start++ {
		for _, size := range s.sizes[text[start:start+minValueLength]] {
			if end := start + size; end <= len(text) && s.values[text[start:end]] {
				found(start, text[start:end])
			}
		}
	}
}
