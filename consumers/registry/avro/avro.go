// Package avro is the Avro format for the schema registry of inbound and outbound topics. See package registry.
//
// It uses github.com/twmb/avro, which only the programs that import this package link.
package avro

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/consumers/registry"
	"github.com/cqrsflow/cqrsflow/internal/schema/serde"
)

// Format returns the format for values of type V with an Avro schema, which is JSON without references. V is usually a
// struct with a field for each field of the schema, with tags such as `avro:"parcel"`. The documentation of
// github.com/twmb/avro lists the Go types. If the schema is invalid, or if V lacks one of its fields, the application
// fails to start. A missing field of a nested record may be found only with the first value.
//
// For an inbound topic, the schema is the reader's schema, and needs only the fields that the application uses. The
// writer's schema is resolved against it as in the Avro specification: other fields are skipped, missing fields get
// their defaults, and numbers are promoted. If the writer's schema permits any value that cannot be resolved, such as a
// new symbol of an enum without a default, all its records become dead letters. So do the records of a writer whose
// field has another logical type, such as timestamp-micros instead of timestamp-millis, or lacks a logical type that
// the reader's field has, or the reverse. Unknown logical types, and those of strings, are ignored.
//
// A published value gets the ID of the newest version of the subject that has the same Parsing Canonical Form and the
// same logical types.
func Format[V any](schema string) registry.Format[V] {
	own, err := avro.Parse(schema)
	if err == nil {
		err = checkFields(own, new(V))
	}

	return registry.Format[V](serde.NewFormat(&codec{own: own}, err))
}

// checkFields returns an error if a Go struct lacks a field of the outermost record, for example because of a mistyped
// tag. The library maps the fields before it reads a value, so decoding an empty body finds that mistake.
func checkFields(schema *avro.Schema, target any) error {
	if _, err := schema.Decode(nil, target); isMissingField(err) {
		return withoutValue(err)
	}

	return nil
}

// isMissingField reports whether a struct lacks a field of its record. The library has no type for this error.
func isMissingField(err error) bool {
	semantic, ok := errors.AsType[*avro.SemanticError](err)
	return ok && semantic.Err != nil && strings.HasPrefix(semantic.Err.Error(), "missing field ")
}

// codec implements serde.Codec.
type codec struct{ own *avro.Schema }

func (*codec) Type() sr.SchemaType { return sr.TypeAvro }

func (c *codec) Text() (string, error) { return c.own.String(), nil }

func (c *codec) Encode(value any) ([]byte, error) {
	body, err := c.own.Encode(value)
	if err != nil {
		return nil, withoutValue(err)
	}

	return body, nil
}

func (c *codec) Decoder(writer serde.Schema) (serde.Decoder, error) {
	written, err := parse(writer)
	if err != nil {
		return nil, fmt.Errorf("the schema is invalid: %w", err)
	}

	resolved, err := c.resolve(written)
	if err != nil {
		return nil, err
	}

	return func(body []byte, target any) error {
		rest, err := resolved.Decode(body, target)
		if err != nil {
			return withoutValue(err)
		}
		if len(rest) > 0 {
			return fmt.Errorf("%d bytes follow the end of the value", len(rest))
		}

		return nil
	}, nil
}

func (c *codec) Match(registered serde.Schema) ([]int, bool) {
	schema, err := parse(registered)
	if err != nil || !bytes.Equal(schema.Canonical(), c.own.Canonical()) {
		return nil, false
	}

	_, err = c.resolve(schema) // The canonical form lacks the logical types.
	return nil, err == nil
}

// resolve returns the schema that decodes the writer's values into the layout of the own schema.
func (c *codec) resolve(writer *avro.Schema) (*avro.Schema, error) {
	resolved, err := avro.Resolve(writer, c.own)
	if err == nil {
		return resolved, compareLogicalTypes(writer, c.own)
	}

	writerName := writer.Root().Name
	if writerName != "" && !hasName(c.own.Root(), writerName) {
		return nil, fmt.Errorf("%w: it is a %s", registry.ErrOtherType, writerName)
	}

	return nil, err
}

func parse(schema serde.Schema) (*avro.Schema, error) {
	var named avro.SchemaCache
	for _, reference := range schema.References {
		if _, err := named.Parse(reference.Text); err != nil {
			return nil, fmt.Errorf("the reference %s: %w", reference.Name, err)
		}
	}

	return named.Parse(schema.Text)
}

// withoutValue describes an error of encoding or decoding only by names from the schema and the program. The library's
// own messages can quote the value.
func withoutValue(err error) error {
	if isMissingField(err) { // This message contains only names.
		return fmt.Errorf("the Go type does not fit the schema; check its avro tags: %w", err)
	}

	problem := "the value does not fit the schema"
	if _, isShort := errors.AsType[*avro.ShortBufferError](err); isShort {
		problem = "the body is too short"
	}

	semantic, ok := errors.AsType[*avro.SemanticError](err)
	if !ok || semantic.Field == "" {
		return errors.New(problem)
	}

	return fmt.Errorf("%s at the field %.200s (Avro type %s, Go type %v)",
		problem, semantic.Field, semantic.AvroType, semantic.GoType)
}
