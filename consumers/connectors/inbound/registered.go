package inbound

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// Registered is like [Raw], but first decodes the record's value with the help of a schema registry. The value is Avro,
// protobuf or JSON in Confluent's framing. The application needs [registry.Part], and fails to start without it.
// The ID of the schema can be before the body, or in the header __value_schema_id. The subcommand `inbound produce`
// adds no such ID, so try the handler with package cqrsflowtest.
//
// While the registry is unavailable or rejects the credentials, a record with a new schema waits. A record becomes a
// dead letter if it has no value, if its schema is unknown or incompatible with the format, or if its body is wrong.
// For a topic with tombstones or with records of several types, call the format's Decode method in a [Raw] handler.
func Registered[V any, C proto.Message](
	format registry.Format[V],
	handle func(ctx context.Context, record *kgo.Record, value *V) (Command[C], error),
	commands ...proto.Message,
) Handler {
	if handle == nil {
		return Raw[C](nil, commands...)
	}

	handler := Raw(func(ctx context.Context, record *kgo.Record) (Command[C], error) {
		value, err := format.Decode(ctx, record)
		if err != nil {
			return Command[C]{}, err
		}

		return handle(ctx, record, value)
	}, commands...)
	handler.format = new(serde.Format(format))
	return handler
}

// checkFormat returns an error if the handler has a format that the program cannot use.
func (h Handler) checkFormat(prog *program.Program) error {
	if h.format == nil {
		return nil
	}
	if prog.Feature(serde.Feature) == nil {
		return errors.New("its handler needs a schema registry: add registry.Part() to the application")
	}

	_, err := h.format.Codec()
	return err
}
