package registry

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/protofile"
)

// Protobuf returns the Format for the generated message V, as in Protobuf[depotv1.Arrival]().
//
// A record is decoded only if its message has the same full name as V. The writer may have added, removed or renamed
// fields and enum values. The record becomes a dead letter if V would misread it:
//
//   - A field or an enum value has the same name in both schemas, but not the same number. Case, underscores and the
//     prefix of an enum's values are ignored.
//   - A field or an enum value has another name in each schema, and one schema reserves the name that the other uses.
//     Without the reservation, a number that the writer has reused looks like a rename.
//   - A field is encoded as another type than V declares, according to the writer's schema or in the record's body.
//   - A field has another type or default. V may have a 64-bit integer in place of a 32-bit integer. A well-known type,
//     such as google.protobuf.Timestamp, must be the same. Another message or enum may have another name if its fields
//     or values have the same names.
//   - Two fields are in one oneof of V, but the writer can set both.
//   - A field of V is optional or in a oneof, but the writer omits its zero value, which V would take for unset.
//   - V is a nested message, and clients disagree on whether the record's indexes mean V or another message.
//
// A value is published only if it satisfies its validation rules. It gets the ID of the newest version of the subject
// that can read V by the same rules, and that has all fields and enum values of V under the same names.
func Protobuf[V any, P interface {
	*V
	proto.Message
}]() Format[V] {
	return Format[V](serde.NewFormat(&protobufCodec{empty: P(new(V))}, nil))
}

// protobufCodec implements serde.Codec.
type protobufCodec struct{ empty proto.Message }

func (c *protobufCodec) descriptor() protoreflect.MessageDescriptor {
	return c.empty.ProtoReflect().Descriptor()
}

func (*protobufCodec) Type() sr.SchemaType { return sr.TypeProtobuf }

func (c *protobufCodec) Text() (string, error) {
	if err := codec.CheckRules(c.empty); err != nil {
		return "", err
	}

	return protofile.Single(c.descriptor())
}

func (*protobufCodec) Encode(value any) ([]byte, error) {
	message := value.(proto.Message)
	if violations := codec.Validate(message); len(violations) > 0 {
		return nil, fmt.Errorf("it violates the rules of its schema: %s %s", violations[0].Field, violations[0].Message)
	}

	return codec.Marshal(message)
}

func (c *protobufCodec) Decoder(writer serde.Schema) (serde.Decoder, error) {
	written, err := parseProtoSchema(writer)
	if err != nil {
		return nil, err
	}

	own := string(c.descriptor().FullName())
	incompatibility := newProtoComparison(written, protoSchemaOf(c.descriptor())).compareTypes(own, own)
	return func(body []byte, target any) error {
		names, body, err := written.cutIndexes(body)
		if err != nil {
			return err
		}
		if !slices.Contains(names, own) {
			return fmt.Errorf("%w: it is a %s, and not a %s", ErrOtherType, strings.Join(names, " or a "), own)
		}
		if len(names) > 1 {
			return ambiguityError(names)
		}
		if incompatibility != nil {
			return incompatibility
		}
		if err := proto.Unmarshal(body, target.(proto.Message)); err != nil {
			return err
		}

		return checkWireTypes(body, c.descriptor())
	}, nil
}

func (c *protobufCodec) Match(registered serde.Schema) ([]byte, error) {
	schema, err := parseProtoSchema(registered)
	if err != nil {
		return nil, err
	}

	own := string(c.descriptor().FullName())
	indexes := findIndexes(schema.messages, own)
	if indexes == nil {
		return nil, fmt.Errorf("it has no message %s", own)
	}
	if names := schema.namesAt(indexes); len(names) > 1 {
		return nil, ambiguityError(names)
	}

	comparison := newProtoComparison(protoSchemaOf(c.descriptor()), schema)
	comparison.isPublishing = true
	return encodeIndexes(indexes), comparison.compareTypes(own, own)
}
