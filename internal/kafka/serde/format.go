// Package serde encodes and decodes the values of foreign topics in Confluent's framing: a zero byte, the ID of a
// schema in a registry, and the body. Applications use package registry instead.
//
// A [Codec] implements one type of schemas. A [Client] fetches and caches the schemas, and classifies errors: only a
// clear statement of the registry can make a record a dead letter, and every other failure is an outage.
//
// A writer's schema is compared with the reader's, and a difference that can change a value is refused, such as swapped
// field numbers or another unit of time. The schema is not validated, because that would reject many that registries
// accept. An outbound topic registers nothing by default, because the subject may belong to another team.
package serde

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/event"
)

// Feature is the name of the feature that registry.Part adds.
const Feature = "registry"

// ErrOtherType is registry.ErrOtherType.
var ErrOtherType = errors.New("the record has another type")

// Codec encodes and decodes the bodies of one Go type, by the application's own schema. An implementation must be a
// pointer, because it is a key of caches, and must be safe for concurrent use. Its errors must not quote a value, which
// can be personal data.
type Codec interface {
	// Type returns the type of the schema.
	Type() sr.SchemaType
	// Text returns the own schema, which has no references.
	Text() (string, error)
	// Encode returns the body for a pointer to a value.
	Encode(value any) ([]byte, error)
	// Decoder returns the decoder for the bodies that were written with a schema, or an error if the schema is invalid
	// or incompatible.
	Decoder(writer Schema) (Decoder, error)
	// Match returns an error unless a registered schema describes the bodies that Encode returns. If that schema has
	// several types, the selector chooses one: it is the indexes of a protobuf message, or the branch of an Avro union.
	// The selector belongs between the ID of the schema and the body.
	Match(registered Schema) (selector []byte, err error)
}

// Decoder decodes the bytes after the ID of the schema into target, which points to a zero value.
type Decoder func(body []byte, target any) error

// Format is the content of a registry.Format. Its fields are not exported, so that applications cannot use them.
type Format struct {
	codec Codec
	err   error
}

// NewFormat returns a format with a codec, or an invalid format if err is not nil.
func NewFormat(codec Codec, err error) Format { return Format{codec: codec, err: err} }

// Codec returns the codec. If the format is invalid, the error wraps event.ErrConfig.
func (f Format) Codec() (Codec, error) {
	if f.err != nil {
		return nil, fmt.Errorf("%w: the format is invalid: %w", event.ErrConfig, f.err)
	}
	if f.codec == nil {
		return nil, fmt.Errorf("%w: the format is the zero value; create it with registry.Protobuf, avro.Format or "+
			"jsonschema.Format", event.ErrConfig)
	}

	return f.codec, nil
}
