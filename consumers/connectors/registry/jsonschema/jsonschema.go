// Package jsonschema is the JSON format for the schema registry of inbound and outbound topics. See package registry.
//
// It uses github.com/santhosh-tekuri/jsonschema, which only the programs that import this package link.
package jsonschema

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// Format returns the format for values of type V with a JSON Schema. Without the keyword $schema, it is of draft 7. It
// must not refer to other documents. The keyword "format" is validated in every draft. The application fails to start
// if the schema is invalid, if a field of V has no name in its json tag, or if V has a time.Duration.
//
// For an inbound topic, the schema is the reader's schema: the writer's schema must be a JSON Schema in the registry,
// but each body is validated against this schema. List the members that the application needs as "required". The body
// is then decoded as by inbound.JSON, but only the schema says what is required. A body becomes a dead letter if it has
// more than 100 levels, or a number with more than 100 characters or with an exponent of more than three digits.
// A null and a missing member leave a field zero, so use a pointer if the schema permits them.
//
// Only titles are read from the writer's schema. If both schemas have a title, and the titles differ, the record has
// another type ([registry.ErrOtherType]). Kafka Connect writes the unit of a number as its title, such as
// "io.debezium.time.MicroTimestamp". A number must have the same unit in both schemas, or none in both. That
// includes the fields of V that this schema does not declare. If a part of the writer's schema that V reads has a
// reference that cannot be resolved, the records become dead letters.
//
// A published value is encoded by encoding/json, and validated. Its strings must be valid UTF-8. It gets the ID of the
// newest version of the subject that is the same JSON, apart from white space and the order of members. Apicurio
// Registry 2.3 recognizes a JSON Schema only by keywords such as $schema, so include that keyword to register one.
func Format[V any](schema string) registry.Format[V] {
	return registry.Format[V](serde.NewFormat(newCodec(schema, reflect.TypeFor[V]())))
}

// codec implements serde.Codec.
type codec struct {
	text     string
	document any
	compiled *jsonschema.Schema
	goType   reflect.Type
}

func newCodec(text string, goType reflect.Type) (*codec, error) {
	if err := checkTags(goType, map[reflect.Type]bool{}); err != nil {
		return nil, err
	}

	document, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("the schema is not JSON: %w", err)
	}

	const location = "urn:cqrsflow:schema"
	compiler := jsonschema.NewCompiler()
	compiler.DefaultDraft(jsonschema.Draft7)
	compiler.AssertFormat()                          // Since draft 2019-09, "format" would otherwise be only a comment.
	compiler.UseLoader(jsonschema.SchemeURLLoader{}) // The default loader reads files.
	if err := compiler.AddResource(location, document); err != nil {
		return nil, err
	}

	compiled, err := compiler.Compile(location)
	return &codec{text: text, document: document, compiled: compiled, goType: goType}, err
}

func (*codec) Type() sr.SchemaType { return sr.TypeJSON }

func (c *codec) Text() (string, error) { return c.text, nil }

func (c *codec) Encode(value any) ([]byte, error) {
	body, err := strictjson.EncodeForeign(value)
	if err != nil { // The error can quote the value.
		return nil, fmt.Errorf("this %T has no JSON form; look for invalid UTF-8, a number that is not finite, "+
			"or a time after the year 9999", value)
	}

	return body, c.validate(body)
}

func (c *codec) Decoder(writer serde.Schema) (serde.Decoder, error) {
	// The bodies are validated against the own schema, so a writer's schema that is not JSON only lacks annotations.
	if err := compareAnnotations(rootOf(writer), rootOf(serde.Schema{Text: c.text}), c.goType); err != nil {
		return nil, err
	}

	return c.decode, nil
}

func (c *codec) decode(body []byte, target any) error {
	if err := c.validate(body); err != nil {
		return err
	}
	if string(bytes.TrimSpace(body)) == "null" {
		return errors.New("the value is null")
	}

	if strictjson.DecodeForeign(body, target) != nil { // The error can quote the value.
		return fmt.Errorf("the body satisfies the schema, but does not fit the Go type %T", target)
	}

	return nil
}

func (c *codec) Match(registered serde.Schema) ([]byte, error) {
	document, err := jsonschema.UnmarshalJSON(strings.NewReader(registered.Text))
	if err != nil || !reflect.DeepEqual(document, c.document) {
		return nil, errors.New("it is not the same JSON")
	}

	return nil, nil
}
