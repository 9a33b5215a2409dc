package registry

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"
)

// cutIndexes returns the names of the messages that the indexes at the start of a body can mean, and the rest of the
// body.
func (s *protoSchema) cutIndexes(body []byte) (names []string, rest []byte, err error) {
	const maxNesting = 100
	indexes, rest, err := new(sr.ConfluentHeader).DecodeIndex(body, maxNesting)
	if err != nil {
		return nil, nil, errors.New("the indexes of the message are damaged")
	}

	names = s.namesAt(indexes)
	if len(names) == 0 {
		return nil, nil, errors.New("the indexes select a message that the schema does not have")
	}

	return names, rest, nil
}

// namesAt returns the names of the messages that indexes can mean. There can be two, because Confluent's Java client
// counts only the messages that the schema declares, while other clients also count the entry of each map<K, V>.
func (s *protoSchema) namesAt(indexes []int) []string {
	var names []string
	for _, countsImplicit := range []bool{false, true} {
		if message := selectMessage(s.messages, indexes, countsImplicit); message != nil {
			names = append(names, message.name)
		}
	}

	return slices.Compact(names)
}

// ambiguityError returns the error for indexes that can mean two messages.
func ambiguityError(names []string) error {
	return fmt.Errorf("the same indexes mean %.200s in Confluent's Java client and %.200s in other clients, which "+
		"also count maps; declare these messages at the top level of the file", names[0], names[1])
}

// selectMessage returns the message that indexes select, or nil. The first index selects a message of the file, and
// each further index selects a nested message.
func selectMessage(messages []*protoType, indexes []int, countsImplicit bool) *protoType {
	var selected *protoType
	for _, index := range indexes {
		if index < 0 || index >= len(messages) {
			return nil
		}

		counted := messages
		if !countsImplicit {
			counted = declaredMessages(messages)
		}

		others := slices.DeleteFunc(slices.Clone(messages), (*protoType).isMapEntry)
		switch {
		case len(others) == 1: // The positions of the entries do not matter.
			selected = others[0]
		case index < len(counted) && !counted[index].isMapEntry():
			selected = counted[index]
		default:
			return nil
		}

		messages = selected.nested
	}

	return selected
}

func declaredMessages(messages []*protoType) []*protoType {
	return slices.DeleteFunc(slices.Clone(messages), func(message *protoType) bool { return message.isImplicit })
}

// findIndexes returns the indexes that Confluent's Java client gives the message with a full name, or nil.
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
