package personaldata

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

func contains(text fieldText, value string) (isFound bool) {
	var values valueSet
	values.add(value)
	values.find(text, func(string) { isFound = true })
	return isFound
}

func TestWhatCountsAsACopy(t *testing.T) {
	for _, c := range []struct {
		name, value, text string
		want              bool
	}{
		{"in a sentence", "Ada Lovelace", "Dear Ada Lovelace, welcome", true},
		{"one word", "Turing", "Dear Turing", true},
		{"another case", "Jörg Strauß", "JORG STRAUSS", true},
		{"a dotless i", "Yıldız", "YILDIZ", true},
		{"a decomposed accent", "Ren\u00e9e K", "Rene\u0301e K.", true},
		{"other separators", "DE89 3704 0044", "iban:de8937040044", true},
		{"a long value in a word", "Ada Lovelace", "DearAdaLovelace1", true},
		{"a script without spaces", "山田太", "こんにちは山田太様", true},
		{"Hangul", "김민수", "김민수님", true},
		{"a short value", "Grace", "the grace period", false},
		{"punctuation adds no length", "n/a ...", "n/a ...", false},
		{"a short value of wide letters", "нет", "нет", false},
		{"the beginning of a word", "Martin", "Martinique", false},
		{"the end of a number", "123456", "0123456", false},
		{"a part of the value", "Ada Lovelace", "Ada Lovell", false},
	} {
		assert.Equal(t, c.want, contains(fieldText{text: c.text}, c.value), c.name)
	}

	assert.True(t, contains(fieldText{text: "\n\x06TuringB\x01", isBytes: true}, "Turing"), "an encoded message")
	const binary = "\xff\x00\xfe\x01\xfd\x02"
	assert.True(t, contains(fieldText{text: "a" + binary, isBytes: true}, binary), "binary data")
}

func TestAllUnmarkedTextsAreSearched(t *testing.T) {
	const name = "Ada Lovelace"
	pack := func(message proto.Message) *anypb.Any {
		packed, err := anypb.New(message)
		require.NoError(t, err)
		return packed
	}
	attached := func(attachments *hotelv1.Attachments) proto.Message {
		return &hotelv1.Attached{Attachments: attachments}
	}
	removed := &hotelv1.Anonymized{}
	removed.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 9, protowire.BytesType), name))

	for want, message := range map[string]proto.Message{
		"hotel.v1.Commented.votes":         &hotelv1.Commented{Votes: map[string]int32{name: 1}},
		"hotel.v1.Anonymized":              removed,
		"google.protobuf.BytesValue.value": wrapperspb.Bytes([]byte(name)),
		"google.protobuf.Struct.fields.string_value": &structpb.Struct{
			Fields: map[string]*structpb.Value{"to": structpb.NewStringValue(name)},
		},
		"hotel.v1.Attached.attachments.list.text": attached(&hotelv1.Attachments{
			List: []*anypb.Any{pack(&hotelv1.Commented{}), pack(&hotelv1.Commented{Text: name})},
		}),
		"hotel.v1.Attached.attachments.single.value": attached(&hotelv1.Attachments{
			Single: &anypb.Any{TypeUrl: "unknown", Value: []byte(name)},
		}),
		"": &hotelv1.Booked{Companions: []*hotelv1.Companion{{GuestId: "namesake", Name: name}}},
	} {
		var got string
		for _, text := range unmarkedTexts(message) {
			if contains(text, name) {
				got += text.field
			}
		}

		assert.Equal(t, want, got)
	}
}
