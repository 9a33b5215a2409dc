package serde

import (
	"context"
	"errors"
	"fmt"
	"math"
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

	decoder, err := c.decoder(ctx, decoderKey{codec: codec, writer: id})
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
	header := slices.IndexFunc(record.Headers, func(h kgo.RecordHeader) bool { return h.Key == schemaHeader })
	if header < 0 {
		id.number, body, err = framing.DecodeID(record.Value)
	} else {
		var indexes []byte // only for protobuf
		id.number, id.guid, indexes, err = framing.DecodeIDOrGUID(record.Headers[header].Value)
		body = slices.Concat(indexes, record.Value)
	}

	// A registry may reject a request for an ID that is not an int32, which would look like an outage.
	if err != nil || id.number < 0 || id.number > math.MaxInt32 {
		return id, nil, errors.New("the record lacks Confluent's framing: a zero byte and the ID of a schema")
	}

	return id, body, nil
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
	fetched, err := c.fetchByID(ctx, key.writer)
	if err := checkFetched(key.writer.String(), fetched, err); err != nil {
		return compiledDecoder{}, err
	}

	if fetched.Type != key.codec.Type() {
		return compiledDecoder{
			err: fmt.Errorf("%w: the schema is %s, but the format is %s", ErrOtherType, fetched.Type, key.codec.Type()),
		}, nil
	}

	writer, err := c.withReferences(ctx, fetched)
	if err != nil {
		return compiledDecoder{}, err
	}

	decode, err := key.codec.Decoder(writer)
	return compiledDecoder{decode: decode, err: err}, nil
}

func (c *Client) fetchByID(ctx context.Context, id schemaID) (sr.Schema, error) {
	if id.guid == "" {
		return c.api.SchemaByID(ctx, id.number)
	}

	fetched, err := c.api.SchemaByGUID(ctx, id.guid)
	return fetched.Schema, err
}
