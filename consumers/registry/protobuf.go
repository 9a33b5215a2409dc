package registry

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/schema/protofile"
	"github.com/cqrsflow/cqrsflow/internal/schema/serde"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Protobuf returns the Format for the generated message V, as in Protobuf[depotv1.Arrival]().
//
// A record is decoded only if its message has the same full name as V. The writer may have added, removed or renamed
// fields. If a field of V has another type or number in the writer's schema, the record becomes a dead letter, except
// that V may have a 64-bit integer in place of a 32-bit integer.
//
// A value is published only if it satisfies its validation rules. It gets the ID of the newest version of the subject
// that has the message with all fields of V.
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
	if err := schemas.CheckRules(c.empty); err != nil {
		return "", err
	}

	return protofile.Single(c.descriptor())
}

func (*protobufCodec) Encode(value any) ([]byte, error) {
	message := value.(proto.Message)
	if violations := schemas.Validate(message); len(violations) > 0 {
		return nil, fmt.Errorf("it violates the rules of its schema: %s %s", violations[0].Field, violations[0].Message)
	}

	return schemas.Marshal(message)
}

func (c *protobufCodec) Decoder(writer serde.Schema) (serde.Decoder, error) {
	file, err := parseProtoFile(writer)
	if err != nil {
		return nil, err
	}

	own := c.descriptor()
	var incompatibility error
	if written, _ := findMessage(file.Messages(), own.FullName()); written != nil {
		incompatibility = fieldComparison{visited: map[messagePair]bool{}}.check(written, own)
	}

	return func(body []byte, target any) error {
		written, body, err := cutIndexes(file, body)
		if err != nil {
			return err
		}
		if written.FullName() != own.FullName() {
			return fmt.Errorf("%w: it is a %s, and not a %s", ErrOtherType, written.FullName(), own.FullName())
		}
		if incompatibility != nil {
			return incompatibility
		}

		return proto.Unmarshal(body, target.(proto.Message))
	}, nil
}

func (c *protobufCodec) Match(registered serde.Schema) ([]int, bool) {
	file, err := parseProtoFile(registered)
	if err != nil {
		return nil, false
	}

	message, indexes := findMessage(file.Messages(), c.descriptor().FullName())
	if message == nil {
		return nil, false
	}

	comparison := fieldComparison{needsAllFields: true, visited: map[messagePair]bool{}}
	return indexes, comparison.check(c.descriptor(), message) == nil
}

// cutIndexes returns the message that the indexes at the start of a body select, and the rest of the body. The first
// index selects a message of the file, and each further index selects a nested message.
func cutIndexes(file protoreflect.FileDescriptor, body []byte) (protoreflect.MessageDescriptor, []byte, error) {
	const maxNesting = 100
	indexes, rest, err := new(sr.ConfluentHeader).DecodeIndex(body, maxNesting)
	if err != nil {
		return nil, nil, errors.New("the indexes of the message are damaged")
	}

	var message protoreflect.MessageDescriptor
	candidates := file.Messages()
	for _, index := range indexes {
		if index < 0 || index >= candidates.Len() {
			return nil, nil, errors.New("the indexes select a message that the schema does not have")
		}

		message = candidates.Get(index)
		candidates = message.Messages()
	}

	return message, rest, nil
}

// findMessage returns the message with a name and its indexes, or nil.
func findMessage(
	messages protoreflect.MessageDescriptors, name protoreflect.FullName,
) (protoreflect.MessageDescriptor, []int) {
	for i := range messages.Len() {
		message := messages.Get(i)
		if message.FullName() == name {
			return message, []int{i}
		}

		if nested, indexes := findMessage(message.Messages(), name); nested != nil {
			return nested, slices.Insert(indexes, 0, i)
		}
	}

	return nil, nil
}
