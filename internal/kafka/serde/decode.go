package serde

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/event"
)

const (
	// schemaHeader is the header in which Confluent's clients can put the framing, instead of before the body.
	schemaHeader = "__value_schema_id"
	// maxDecoders limits the cache of decoders, because a producer can name any schema of the registry.
	maxDecoders = 1000
)

// schemaID identifies a schema by its GUID or, if that is empty, by its number.
type schemaID struct {
	number int
	guid   string
}

func (id schemaID) String() string {
	if id.guid != "" {
		return "the schema " + id.guid
	}

	return "the schema " + strconv.Itoa(id.number)
}

type decoderKey struct {
	codec  Codec
	writer schemaID
	// topic is part of the key, because the same number can mean another schema in the context of another topic.
	topic string
}

// compiledDecoder is the result of Codec.Decoder. Its error is cached, too, because the schema of an ID never changes.
type compiledDecoder struct {
	decode Decoder
	err    error
}

// Decode decodes the value of a record into target, which points to a zero value of the codec's type. An error wraps
// event.ErrMalformed if it is caused by the record or its schema, and event.ErrUnavailable otherwise.
func (c *Client) Decode(ctx context.Context, codec Codec, record *kgo.Record, target any) error {
	id, body, err := unframe(record)
	if err != nil {
		return fmt.Errorf("%w: %w", event.ErrMalformed, err)
	}

	decoder, err := c.decoder(ctx, decoderKey{codec: codec, writer: id, topic: record.Topic})
	if err != nil {
		return err
	}
	if decoder.err != nil {
		return fmt.Errorf("%w: the record was written with %s: %w", event.ErrMalformed, id, decoder.err)
	}

	if err := decoder.decode(body, target); err != nil {
		return fmt.Errorf("%w: decode the value with %s: %w", event.ErrMalformed, id, err)
	}

	return nil
}

// unframe returns the ID of a record's schema, and the bytes after the ID.
func unframe(record *kgo.Record) (id schemaID, body []byte, err error) {
	if record.Value == nil {
		return id, nil, errors.New("the record has no value; to handle tombstones, use inbound.Raw")
	}

	var framing sr.ConfluentHeader
	header := lastSchemaHeader(record)
	if header == nil {
		id.number, body, err = framing.DecodeID(record.Value)
	} else {
		var indexes []byte // only for protobuf
		id.number, id.guid, indexes, err = framing.DecodeIDOrGUID(header)
		body = slices.Concat(indexes, record.Value)
	}

	// A registry may reject a request for an ID that is not an int32, which would look like an outage.
	if err != nil || id.number < 0 || id.number > math.MaxInt32 {
		return id, nil, errors.New("the record lacks Confluent's framing: a zero byte and the ID of a schema")
	}

	return id, body, nil
}

// lastSchemaHeader returns the value of the header with the framing, or nil. A service that forwards the headers of
// another record has two such headers, and its serializer has added the last one.
func lastSchemaHeader(record *kgo.Record) []byte {
	for _, header := range slices.Backward(record.Headers) {
		if header.Key == schemaHeader {
			return header.Value
		}
	}

	return nil
}

// decoder returns a decoder from the cache, or fetches its schema. An unknown schema is not cached, so that the retry
// of a dead letter succeeds as soon as the registry has the schema.
func (c *Client) decoder(ctx context.Context, key decoderKey) (compiledDecoder, error) {
	c.mu.Lock()
	decoder, isCached := c.decoders[key]
	c.mu.Unlock()
	if isCached {
		return decoder, nil
	}

	decoder, err := c.compileDecoder(ctx, key)
	if err != nil {
		return compiledDecoder{}, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	for evicted := range c.decoders { // in random order
		if len(c.decoders) < maxDecoders {
			break
		}

		delete(c.decoders, evicted)
	}

	c.decoders[key] = decoder
	return decoder, nil
}

func (c *Client) compileDecoder(ctx context.Context, key decoderKey) (compiledDecoder, error) {
	fetched, err := c.fetchWriter(ctx, key)
	if err := c.checkFetched(key.writer.String(), fetched.Schema, err); err != nil {
		return compiledDecoder{}, err
	}

	if fetched.Type != key.codec.Type() {
		return compiledDecoder{
			err: fmt.Errorf("%w: the schema is %s, but the format is %s", ErrOtherType, fetched.Type, key.codec.Type()),
		}, nil
	}

	if fetched.Subject == "" && slices.ContainsFunc(fetched.References, lacksContext) {
		if fetched.Subject, err = c.findContext(ctx, key); err != nil {
			return compiledDecoder{}, err
		}
	}

	writer, err := c.withReferences(ctx, fetched)
	if err != nil {
		return compiledDecoder{}, err
	}

	decode, err := key.codec.Decoder(writer)
	return compiledDecoder{decode: decode, err: err}, nil
}

// fetchWriter fetches the schema of a record.
func (c *Client) fetchWriter(ctx context.Context, key decoderKey) (sr.SubjectSchema, error) {
	if key.writer.guid != "" {
		return c.api.SchemaByGUID(ctx, key.writer.guid)
	}

	// SchemaByID would discard the subject of the response, which determines the context of the references.
	var fetched sr.SubjectSchema
	err := c.getByNumber(ctx, key, "", &fetched)
	return fetched, err
}

// getByNumber requests a resource of a record's schema. Numbers are unique only within a context of the registry, so it
// names the topic's default subject, as Confluent's clients do. The registry then finds the context with this subject.
func (c *Client) getByNumber(ctx context.Context, key decoderKey, resource string, response any) error {
	path := "/schemas/ids/" + strconv.Itoa(key.writer.number) + resource
	err := c.api.Do(sr.WithParams(ctx, sr.Subject(key.topic+"-value")), http.MethodGet, path, nil, response)
	if isNotFound(err) { // The topic may name its subjects differently, and some registries then search no further.
		err = c.api.Do(ctx, http.MethodGet, path, nil, response)
	}

	return err
}

// findContext returns the prefix that the context of a record's schema gives to subjects.
func (c *Client) findContext(ctx context.Context, key decoderKey) (string, error) {
	prefixes, err := c.listContexts(ctx, key)
	response, isResponse := errors.AsType[*sr.ResponseError](err)
	switch {
	case isResponse && response.StatusCode == http.StatusNotFound && !isNotFound(err):
		return "", nil // A registry without these resources has no contexts.
	case err != nil && !isNotFound(err):
		return "", c.unavailable("find the context of "+key.writer.String(), err)
	case len(prefixes) != 1:
		return "", fmt.Errorf("%w: the schema registry has %s in %d contexts, so the subjects of its references "+
			"are unknown", event.ErrMalformed, key.writer, len(prefixes))
	default:
		return prefixes[0], nil
	}
}

// listContexts returns the prefix of each context that has the schema of a record.
func (c *Client) listContexts(ctx context.Context, key decoderKey) (prefixes []string, err error) {
	if key.writer.guid != "" {
		var ids []sr.ContextID
		ids, err = c.api.SchemaIDsByGUID(ctx, key.writer.guid)
		for _, id := range ids {
			prefixes = append(prefixes, contextOf(":"+id.Context+":"))
		}
	} else {
		var versions []sr.SubjectVersion
		err = c.getByNumber(sr.WithParams(ctx, sr.ShowDeleted), key, "/versions", &versions)
		for _, version := range versions {
			prefixes = append(prefixes, contextOf(version.Subject))
		}
	}

	return slices.Compact(prefixes), err
}
