package codec

import (
	"errors"
	"fmt"
	"mime"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
)

// The content types of bodies. JSON means protobuf JSON (https://protobuf.dev/programming-guides/json/). A body without
// a content type is JSON.
const (
	ContentTypeProtobuf = "application/protobuf"
	ContentTypeJSON     = "application/json"
)

// Unmarshal resets m and decodes data into it. Empty data decodes to an empty message. Text must be valid UTF-8.
//
// The content type is [ContentTypeProtobuf] or [ContentTypeJSON]. An empty content type means JSON, and parameters such
// as charset are ignored. In protobuf, unknown fields are preserved. In JSON, unknown and duplicate fields are errors,
// an enum value can be given by its word (see [Word]), its name or its number, and a timestamp by a date, which stands
// for the start of that day in UTC.
//
// Errors wrap [event.ErrMalformed]. They describe the problem and its location in terms that a client understands.
func Unmarshal(contentType string, data []byte, m proto.Message) error {
	return describeMalformed(m, unmarshal(proto.UnmarshalOptions{}, contentType, data, m))
}

// UnmarshalKnown is like [Unmarshal], but discards the unknown fields of protobuf.
func UnmarshalKnown(contentType string, data []byte, m proto.Message) error {
	return describeMalformed(m, unmarshal(proto.UnmarshalOptions{DiscardUnknown: true}, contentType, data, m))
}

// describeMalformed adds the category and the name of m to an error of unmarshal. It returns nil for nil.
func describeMalformed(m proto.Message, err error) error {
	if err == nil {
		return nil
	}

	return fmt.Errorf("%w: %s: %w", event.ErrMalformed, m.ProtoReflect().Descriptor().FullName(),
		strictjson.Shorten(err))
}

func unmarshal(binary proto.UnmarshalOptions, contentType string, data []byte, m proto.Message) error {
	json, err := IsJSON(contentType)
	if err != nil {
		return err
	}

	switch {
	case len(data) == 0:
		proto.Reset(m)
		return nil
	case json:
		err = unmarshalJSON(data, m)
	default:
		err = binary.Unmarshal(data, m)
	}

	if err != nil {
		return withoutProtoPrefix(err)
	}

	return nil
}

// unmarshalJSON decodes protobuf JSON in which enum values may be words, and timestamps may be dates. It searches for
// them only after an error, so that other messages are parsed only once.
func unmarshalJSON(data []byte, m proto.Message) error {
	err := protojson.Unmarshal(data, m)
	if err != nil && (strings.Contains(err.Error(), "enum") || strings.Contains(err.Error(), "Timestamp")) {
		if replaced := expandShortForms(data, m.ProtoReflect().Descriptor()); replaced != nil {
			data = replaced
			err = protojson.Unmarshal(data, m)
		}
	}
	if err != nil {
		return withFieldPath(err, data, m.ProtoReflect().Descriptor())
	}

	return nil
}

// IsJSON reports whether a content type means JSON. It fails unless the content type means JSON or protobuf.
func IsJSON(contentType string) (bool, error) {
	switch contentType {
	case ContentTypeProtobuf:
		return false, nil
	case ContentTypeJSON, "":
		return true, nil
	}

	base, _, err := mime.ParseMediaType(contentType)
	if err == nil && base == ContentTypeProtobuf {
		return false, nil
	}
	if err == nil && base == ContentTypeJSON {
		return true, nil
	}

	return false, fmt.Errorf("the content type %q is neither %s nor %s",
		contentType, ContentTypeJSON, ContentTypeProtobuf)
}

// withoutProtoPrefix removes the prefix "proto:" from an error of the protobuf library. The library deliberately varies
// the space after the prefix.
func withoutProtoPrefix(err error) error {
	text := strings.TrimPrefix(err.Error(), "proto:")
	return errors.New(strings.TrimLeft(text, " \u00a0"))
}

// Marshal encodes m as protobuf. Within one build of a program, equal messages produce equal bytes. An empty message
// produces an empty slice rather than nil, because Kafka treats nil as a null value. If m contains text that is not
// valid UTF-8, the error wraps [event.ErrInvalid].
func Marshal(m proto.Message) ([]byte, error) {
	return AppendMarshal(nil, m)
}

// AppendMarshal is like [Marshal], but appends to buf.
func AppendMarshal(buf []byte, m proto.Message) ([]byte, error) {
	out, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(buf, m)
	if err != nil {
		return buf, fmt.Errorf("%w: encode %s: %w", event.ErrInvalid, m.ProtoReflect().Descriptor().FullName(),
			withoutProtoPrefix(err))
	}

	if out == nil {
		out = []byte{}
	}

	return out, nil
}
