// Package avro is the Avro format for the schema registry of inbound and outbound topics. See package registry.
//
// It uses github.com/twmb/avro, which only the programs that import this package link.
package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// Format returns the format for values of type V with an Avro schema, which is JSON without references. V is usually a
// struct with a field for each field of the schema, with tags such as `avro:"parcel"`. The documentation of
// github.com/twmb/avro lists the Go types. The application fails to start if the schema is invalid, if V lacks one of
// its fields, or if a Go type would change a value:
//
//   - A floating-point type has fewer digits than its double or decimal.
//   - A union with null has a type that cannot be nil. Use a pointer, a slice, a map or an interface.
//   - A time.Duration has neither the logical type time-millis nor time-micros. Use an integer.
//   - Bytes have only a connect.name or an unknown logical type, and another Go type than []byte or any.
//
// A union of a record, an enum or a fixed with anything but null needs a struct with a pointer for each branch, of
// which exactly one is set. So does a union of several logical types. The tag is the name of the branch, such as
// `avro:"Added"` or `avro:"string"`, with the namespace only if two branches have the same name. In an any, such a
// union is a map with that one key.
//
// For an inbound topic, the schema is the reader's schema, and needs only the fields that the application uses. The
// writer's schema is resolved against it as in the Avro specification: other fields are skipped, and missing fields get
// their defaults. An int can be read as a long or a double, and a float as a double. If the writer's schema permits any
// value that cannot be resolved, such as a new symbol of an enum without a default, all its records become dead
// letters. So do the records of a writer whose field has another unit, such as timestamp-micros instead of
// timestamp-millis, or has a unit in only one of the schemas. The unit is the logical type or, without one, the
// connect.name. Strings have no unit. If the writer's whole schema is a union, each of its branches is resolved
// separately, and a branch with another name causes [registry.ErrOtherType]. Namespaces are ignored, except in a union
// that has several types with the same name, in either schema.
//
// A published value gets the ID of the newest version of the subject that has the same names, fields, types and units,
// or that is a union with such a branch. A value is rejected if it has invalid UTF-8, an invalid uuid, a time of day
// outside one day, or a number whose whole part would change. Times are truncated to the unit of their type, and
// fractions are rounded to the precision of a float field.
func Format[V any](schema string) registry.Format[V] {
	return registry.Format[V](serde.NewFormat(newCodec(schema, reflect.TypeFor[V]())))
}

// codec implements serde.Codec.
type codec struct {
	root *node
	// own is the application's schema, against which the schemas of writers are resolved.
	own *avro.Schema
	// encoder and choiceDecoder have the schema of goSchemaOf. choiceDecoder is nil unless that schema has a choice.
	encoder, choiceDecoder *avro.Schema
}

func newCodec(schema string, goType reflect.Type) (_ *codec, err error) {
	c := new(codec)
	if c.own, err = avro.Parse(schema, laxNames); err != nil {
		return nil, err
	}
	if c.root, err = parse(serde.Schema{Text: schema}); err != nil {
		return nil, err
	}
	if err := checkGoType(c.root, goType); err != nil {
		return nil, err
	}

	goSchema, hasChoice := goSchemaOf(c.root)
	if hasChoice {
		if c.choiceDecoder, err = avro.Parse(goSchema, laxNames); err != nil {
			return nil, err
		}
	}

	c.encoder, err = avro.Parse(goSchema, laxNames, checkValues)
	return c, err
}

func (*codec) Type() sr.SchemaType { return sr.TypeAvro }

func (c *codec) Text() (string, error) { return c.own.String(), nil }

func (c *codec) Encode(value any) ([]byte, error) {
	body, err := c.encoder.Encode(value)
	if err != nil {
		return nil, withoutValue(err)
	}

	return body, nil
}

func (c *codec) Decoder(writer serde.Schema) (serde.Decoder, error) {
	written, err := parse(writer)
	if err != nil {
		return nil, err
	}
	if written.kind != "union" {
		return c.decoderFor(written, nil)
	}

	// Such a union lists the types of a topic. Each type is resolved separately, so that a format can read one of them.
	decoders := make([]serde.Decoder, len(written.branches))
	for i, branch := range written.branches {
		decoder, err := c.decoderFor(branch, written.branches)
		if err != nil {
			decoder = func([]byte, any) error { return err }
		}

		decoders[i] = decoder
	}

	return func(body []byte, target any) error {
		index, size := binary.Varint(body)
		if size <= 0 || index < 0 || index >= int64(len(decoders)) {
			return errors.New("the body selects no branch of the schema's union")
		}

		return decoders[index](body[size:], target)
	}, nil
}

// decoderFor returns the decoder for a type of a writer. If that type is a branch of a union, branches has all of them.
func (c *codec) decoderFor(written *node, branches []*node) (serde.Decoder, error) {
	if err := c.checkName(written, branches); err != nil {
		return nil, err
	}

	layout, err := avro.Parse(layoutOf(written), laxNames)
	if err != nil {
		return nil, fmt.Errorf("the schema is invalid: %w", err)
	}

	resolved, err := avro.Resolve(layout, c.own)
	if err != nil {
		return nil, err
	}
	if err := newComparison().compare("", written, c.root); err != nil {
		return nil, err
	}

	return func(body []byte, target any) error {
		rest, err := c.decode(resolved, body, target)
		if err != nil {
			return withoutValue(err)
		}
		if len(rest) > 0 {
			return fmt.Errorf("%d bytes follow the end of the value", len(rest))
		}

		return nil
	}, nil
}

// checkName returns an error unless a named type of a writer is one of the application's types.
func (c *codec) checkName(written *node, branches []*node) error {
	own := c.root.alternatives()
	if written.name == "" || slices.ContainsFunc(own, func(n *node) bool { return n.hasFullName(written.name) }) {
		return nil
	}

	otherType := fmt.Errorf("%w: it is a %.200s", registry.ErrOtherType, written.name)
	i := slices.IndexFunc(own, func(n *node) bool { return n.hasShortName(written.name) })
	if i < 0 {
		return otherType
	}

	// Namespaces are ignored unless the writer needs them to tell its own types apart.
	isExact := func(branch *node) bool { return own[i].hasFullName(branch.name) }
	isNamesake := func(branch *node) bool {
		return branch != written && unqualified(branch.name) == unqualified(written.name)
	}
	switch {
	case slices.ContainsFunc(branches, isExact):
		return otherType
	case slices.ContainsFunc(branches, isNamesake):
		return fmt.Errorf("the writer's union has several types with the name %.200s; give the application's schema "+
			"the namespace of one of them", unqualified(written.name))
	default:
		return nil
	}
}

// decode decodes a writer's body, and returns the bytes after the value. The library can either resolve a schema or
// keep the branch of a choice in a struct, so a value with a choice is first converted to the application's layout.
func (c *codec) decode(resolved *avro.Schema, body []byte, target any) (rest []byte, err error) {
	if c.choiceDecoder == nil {
		return resolved.Decode(body, target)
	}

	var value any
	if rest, err = resolved.Decode(body, &value, avro.TaggedUnions()); err != nil {
		return nil, err
	}

	converted, err := c.own.Encode(value)
	if err != nil {
		return nil, err
	}

	_, err = c.choiceDecoder.Decode(converted, target)
	return rest, err
}

func (c *codec) Match(registered serde.Schema) ([]byte, error) {
	root, err := parse(registered)
	if err != nil {
		return nil, err
	}

	comparison := newComparison()
	comparison.isPublishing = true
	layout := layoutOf(c.root)
	if layoutOf(root) == layout {
		return nil, comparison.compare("", c.root, root)
	}

	for i, branch := range root.branches {
		if layoutOf(branch) == layout {
			return binary.AppendVarint(nil, int64(i)), comparison.compare("", c.root, branch)
		}
	}

	return nil, errors.New("it has other names, fields or types")
}

// isMissingField reports whether a struct lacks a field of its record. The library has no type for this error.
func isMissingField(err error) bool {
	semantic, ok := errors.AsType[*avro.SemanticError](err)
	return ok && semantic.Err != nil && strings.HasPrefix(semantic.Err.Error(), "missing field ")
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
	if invalid, ok := errors.AsType[valueError](err); ok {
		problem = invalid.Error()
	}

	semantic, ok := errors.AsType[*avro.SemanticError](err)
	if !ok || semantic.Field == "" {
		return errors.New(problem)
	}

	return fmt.Errorf("%s at the field %.200s (Avro type %s, Go type %v)",
		problem, semantic.Field, semantic.AvroType, semantic.GoType)
}
