package registry

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"
)

// cutIndexes returns the name of the message that the indexes at the start of a body select, and the rest of the body.
// The first index selects a message of the file, and each further index selects a nested message.
func (s *protoSchema) cutIndexes(body []byte) (name string, rest []byte, err error) {
	const maxNesting = 100
	indexes, rest, err := new(sr.ConfluentHeader).DecodeIndex(body, maxNesting)
	if err != nil {
		return "", nil, errors.New("the indexes of the message are damaged")
	}

	candidates := s.messages
	for _, index := range indexes {
		message := selectMessage(candidates, index)
		if message == nil {
			return "", nil, errors.New("the indexes select a message that the schema does not have")
		}

		name = message.name
		candidates = message.nested
	}

	return name, rest, nil
}

// selectMessage returns the message with an index, or nil. Confluent's Java client counts the messages that the schema
// declares, so the entry of a map counts only if it is written out. Other clients always count entries. That difference
// does not matter if there is only one message beside the entries.
func selectMessage(messages []*protoType, index int) *protoType {
	if index < 0 || index >= len(messages) {
		return nil
	}
	if others := slices.DeleteFunc(slices.Clone(messages), (*protoType).isMapEntry); len(others) == 1 {
		return others[0]
	}

	declared := declaredMessages(messages)
	if index >= len(declared) || declared[index].isMapEntry() {
		return nil
	}

	return declared[index]
}

func declaredMessages(messages []*protoType) []*protoType {
	return slices.DeleteFunc(slices.Clone(messages), func(message *protoType) bool { return message.isImplicit })
}

// findIndexes returns the indexes of the message with a full name, or nil.
func findIndexes(messages []*protoType, name string) []int {
	for i, message := range declaredMessages(messages) {
		if message.name == name {
			return []int{i}
		}
		if nested := findIndexes(message.nested, name); nested != nil {
			return slices.Insert(nested, 0, i)
		}
	}

	return nil
}

// encodeIndexes returns the number of indexes followed by the indexes. The first message of a file has a short form.
func encodeIndexes(indexes []int) []byte {
	if slices.Equal(indexes, []int{0}) {
		return []byte{0}
	}

	encoded := binary.AppendVarint(nil, int64(len(indexes)))
	for _, index := range indexes {
		encoded = binary.AppendVarint(encoded, int64(index))
	}

	return encoded
}
