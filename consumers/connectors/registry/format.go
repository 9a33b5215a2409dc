package registry

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// Format is the application's schema for values of the Go type V. Create it once, with [Protobuf], avro.Format or
// jsonschema.Format. It is safe for concurrent use. The zero value is invalid.
type Format[V any] serde.Format

// ErrOtherType means that a record is not of the Format's type: it has another protobuf message, an Avro record with
// another name, a JSON Schema with another title, or another type of schema. A JSON record is validated against the
// Format's schema instead if either schema has no title, or if the writer's schema is a oneOf or an anyOf.
var ErrOtherType = serde.ErrOtherType

// Decode decodes the value of a record. Call it with the context of an inbound.Raw handler, for a topic that has
// tombstones or records of several types. For other topics, inbound.Registered is simpler. Create a Format for each
// type. After [ErrOtherType], try the next Format, or return consumers.ErrSkip.
//
// The handler can return the error as it is, which never quotes the record's data:
//
//   - [event.ErrMalformed] makes the record a dead letter. The record has no value or no framing, its schema is unknown
//     or incompatible, or its body is wrong. If the record has another type, the error also wraps [ErrOtherType].
//   - [event.ErrUnavailable] makes the record wait. The registry has failed or has rejected the request, or the
//     application lacks [Part] or a valid Format.
func (f Format[V]) Decode(ctx context.Context, record *kgo.Record) (*V, error) {
	codec, err := serde.Format(f).Codec()
	if err != nil {
		// Only the text is kept, because an error has one category, and the record is not at fault.
		return nil, fmt.Errorf("%w: %s", event.ErrUnavailable, err.Error())
	}

	client, err := app.SchemaRegistryOf(ctx)
	if err != nil {
		return nil, err
	}

	if client == nil {
		return nil, fmt.Errorf("%w: Format.Decode needs the context of a handler, in an application with "+
			"registry.Part()", event.ErrUnavailable)
	}

	value := new(V)
	if err := client.Decode(ctx, codec, record, value); err != nil {
		return nil, err
	}

	return value, nil
}
