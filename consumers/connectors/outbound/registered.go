package outbound

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// Registered is like [On], but publishes a record whose value is Avro, protobuf or JSON in Confluent's framing. Like a
// record of [Raw], it has no headers of a CloudEvent. The application needs [registry.Part], and fails to start without
// it.
//
// The subject is the name of the format's schema in the registry. Confluent's clients expect "<topic>-value" by
// default. If a topic has several formats, each needs its own subject, such as "<topic>-<type>".
//
// Before the outbound topic publishes anything, it looks up the schema in the subject. It registers a missing schema
// only if [registry.Config.Register] is set. While the registry is unavailable, or lacks or rejects the schema, all
// events wait. After that, the process no longer needs the registry. A value that does not fit the schema dead-letters
// its event.
func Registered[E proto.Message, V any](
	subject string,
	format registry.Format[V],
	publish func(e *event.Recorded, body E) (key string, value *V),
) Handler {
	handler := Handler{
		kind:    registeredHandler,
		event:   codec.NameOf[E](),
		subject: subject,
		format:  serde.Format(format),
	}
	if publish == nil {
		return handler
	}

	handler.call = func(e *event.Recorded) ([]output, error) {
		key, value := publish(e, e.Body.(E))
		if value == nil {
			return nil, nil
		}

		codec, err := serde.Format(format).Codec()
		if err != nil {
			return nil, err
		}

		body, err := codec.Encode(value)
		if err != nil {
			return nil, fmt.Errorf("%w: encode a value for the subject %s: %w", event.ErrInvalid, subject, err)
		}

		out := output{Record: Record{Value: append([]byte{}, body...)}, subject: subject} // nil would be a tombstone
		if key != "" {
			out.Key = []byte(key)
		}

		return []output{out}, nil
	}
	return handler
}

func (h Handler) isRegistered() bool { return h.kind == registeredHandler }

// validateIn returns an error if the Spec's formats do not fit the other parts of a program.
func (s Spec) validateIn(prog *program.Program) error {
	if err := s.checkFormats(prog); err != nil {
		return fmt.Errorf("%w: outbound topic %q: %w", event.ErrConfig, s.Name, err)
	}

	return nil
}

func (s Spec) checkFormats(prog *program.Program) error {
	schemaOf := map[string]string{}
	for i, handler := range s.On {
		if !handler.isRegistered() {
			continue
		}
		if prog.Feature(serde.Feature) == nil {
			return errors.New("it needs a schema registry: add registry.Part() to the application")
		}
		if handler.subject == "" {
			return fmt.Errorf("handler %d has no subject: pass one such as %s-value", i+1, s.Topic)
		}

		schema, err := handler.schema()
		if err != nil {
			return fmt.Errorf("handler %d: %w", i+1, err)
		}
		if other, exists := schemaOf[handler.subject]; exists && other != schema {
			return fmt.Errorf("the subject %s has two different formats: give each format its own subject",
				handler.subject)
		}

		schemaOf[handler.subject] = schema
	}

	return nil
}

// schema returns the text of the schema of a Registered handler.
func (h Handler) schema() (string, error) {
	codec, err := h.format.Codec()
	if err != nil {
		return "", err
	}

	return codec.Text()
}

// framings contains the bytes that precede the bodies of Registered handlers, by subject.
type framings map[string][]byte

// lookUpSchemas implements reactors.Outbound.LookUpSchemas.
func (s Spec) lookUpSchemas(ctx context.Context, client *serde.Client) (reactors.RecordsFunc, error) {
	found := framings{}
	for _, handler := range s.On {
		if !handler.isRegistered() {
			continue
		}

		codec, err := handler.format.Codec()
		if err != nil {
			return nil, err
		}

		if found[handler.subject], err = client.Framing(ctx, codec, handler.subject); err != nil {
			return nil, err
		}
	}

	return s.kafkaRecords(found), nil
}
