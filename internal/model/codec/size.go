package codec

import (
	"bytes"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// An empty message takes two bytes in a body, and a hundred or more in memory. So a body may contain minMessageLimit
// messages, or one for each bytesPerMessage bytes if that is more.
const (
	emptyMessageBytes = 2
	minMessageLimit   = 100_000
	bytesPerMessage   = 10
)

// UnmarshalInput is like [Unmarshal], for a body from a caller. Before it decodes anything, it refuses a body with too
// many nested messages, or with a list that has far more items than its rule allows.
func UnmarshalInput(contentType string, data []byte, m proto.Message) error {
	if len(data) >= longListBytes {
		isJSON, _ := IsJSON(contentType) // Unmarshal reports an unknown content type.
		if err := checkSize(data, isJSON, m.ProtoReflect().Descriptor()); err != nil {
			return describeMalformed(m, err)
		}
	}

	return Unmarshal(contentType, data, m)
}

func checkSize(data []byte, isJSON bool, message protoreflect.MessageDescriptor) error {
	count := 0
	switch {
	case len(data) <= emptyMessageBytes*minMessageLimit:
		// The body has no room for too many messages.
	case isJSON:
		count = countObjects(data) - 1
	default:
		count = countMessages(data, message, MaxDepth)
	}

	switch limit := max(minMessageLimit, len(data)/bytesPerMessage); {
	case count > limit:
		return fmt.Errorf("it contains more than %d nested messages", limit)
	case isJSON:
		return checkJSONLists(data, message)
	default:
		return checkProtobufLists(data, message, MaxCommandDepth)
	}
}

// countObjects returns the number of objects in JSON.
func countObjects(data []byte) (count int) {
	inString := false
	for i := 0; i < len(data); i++ {
		switch data[i] {
		case '\\':
			i++
		case '"':
			inString = !inString
		case '{':
			if !inString {
				count++
			}
		}
	}

	return count
}

// countMessages returns the number of messages within an encoded message, up to the first error. Below the given number
// of levels, it returns the most that the bytes could contain.
func countMessages(data []byte, message protoreflect.MessageDescriptor, levels int) (count int) {
	if levels == 0 {
		return len(data) / emptyMessageBytes
	}

	for number, value := range delimitedFields(data) {
		if field := message.Fields().ByNumber(number); field != nil && field.Message() != nil {
			count += 1 + countMessages(value, field.Message(), levels-1)
		}
	}

	return count
}

// DecodedSize estimates the memory that JSON takes when it is decoded, in bytes.
func DecodedSize(json []byte) int64 {
	const objectBytes, valueBytes = 128, 64
	return int64(len(json) + objectBytes*bytes.Count(json, []byte("{")) + valueBytes*bytes.Count(json, []byte(",")))
}
