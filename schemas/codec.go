package schemas

import (
	"errors"
	"fmt"
	"mime"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
)

// The content types of bodies. JSON means protobuf JSON (https://protobuf.dev/programming-guides/json/). A body without
// a content type is JSON.
const (
	ContentTypeProtobuf = "application/protobuf"
	ContentTypeJSON     = "application/json"
)

// Unmarshal resets m and decodes data into it. The content type is application/protobuf or application/json; empty
// means JSON, and parameters such as charset are ignored. Zero bytes decode to an empty message. Unknown and repeated
// fields are errors in JSON; in protobuf, unknown fields are kept. Text must be valid UTF-8. In JSON, an enum
// value can be its word (see Word) as well as its name or number. Errors wrap
// event.ErrMalformed and describe the mistake and its location in the caller's terms.
func Unmarshal(contentType string, data []byte, m proto.Message) error {
	if err := unmarshal(contentType, data, m); err != nil {
		return fmt.Errorf("%w: %s: %w", event.ErrMalformed, m.ProtoReflect().Descriptor().FullName(), err)
	}

	return nil
}

func unmarshal(contentType string, data []byte, m proto.Message) error {
	json, err := isJSON(contentType)
	if err != nil {
		return err
	}

	switch {
	case len(data) == 0:
		proto.Reset(m)
		return nil
	case json:
		// Looking for words only after an error keeps that work from messages without enums.
		if err = protojson.Unmarshal(data, m); err != nil && strings.Contains(err.Error(), "enum") {
			if named := withNames(data, m.ProtoReflect().Descriptor()); named != nil {
				err = protojson.Unmarshal(named, m)
			}
		}
	default:
		err = proto.Unmarshal(data, m)
	}

	if err != nil {
		return reason(err)
	}

	return nil
}

func isJSON(contentType string) (bool, error) {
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

// reason returns an error of the protobuf library without its prefix, which varies on purpose.
func reason(err error) error {
	text := strings.TrimPrefix(err.Error(), "proto:")
	return errors.New(strings.TrimLeft(text, " \u00a0"))
}

// Marshal encodes m as protobuf. Within one build of the program, equal messages produce equal bytes. An empty message
// has zero bytes, but is never nil, which Kafka would take for a null value. Text that is not valid UTF-8 fails with
// event.ErrInvalid.
func Marshal(m proto.Message) ([]byte, error) {
	return AppendMarshal(nil, m)
}

// AppendMarshal is Marshal, but appends to buf.
func AppendMarshal(buf []byte, m proto.Message) ([]byte, error) {
	out, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(buf, m)
	if err != nil {
		return buf, fmt.Errorf("%w: encode %s: %w", event.ErrInvalid, m.ProtoReflect().Descriptor().FullName(),
			reason(err))
	}

	if out == nil {
		out = []byte{}
	}

	return out, nil
}
