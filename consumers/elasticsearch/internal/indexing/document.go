package indexing

import (
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// With joins, the low bits of an external version contain the sum of the joined versions. The sum can fall only if a
// field refers to another stream, and the version in the high bits has then grown.
const (
	joinedBits = 32
	ownBits    = 63 - joinedBits
)

// externalVersion returns the version of a row's document.
func (r *row) externalVersion() (int64, error) {
	own := int64(r.Version)
	if len(r.joined) == 0 {
		return own, nil
	}

	var sum int64
	for _, joined := range r.joined {
		if joined != nil {
			sum += int64(joined.Version)
		}
	}

	if own >= 1<<ownBits || sum >= 1<<joinedBits {
		return 0, fmt.Errorf("%s or its joined streams have too many events for an index with joins", r.address)
	}

	return own<<joinedBits | sum, nil
}

// appendDocument appends a row's document or a tombstone to buf. After an error, it has appended a tombstone.
func (x Index) appendDocument(buf []byte, source *row) ([]byte, error) {
	if source.State != "" {
		return elastic.AppendDocument(buf, x.List, source.Row), nil
	}
	if source.view == nil {
		return append(buf, elastic.Tombstone...), nil
	}

	document, err := usercode.CatchResult(func() ([]byte, error) { return x.appendCustom(buf, source) })
	if err != nil {
		return append(buf, elastic.Rejected...), fmt.Errorf("the document cannot be built: %w", err)
	}

	return document, nil
}

func (x Index) appendCustom(buf []byte, source *row) ([]byte, error) {
	metadata := elastic.Metadata{ID: source.ID, Tenant: source.Tenant}
	views := make([]any, len(source.joined))
	for i, joined := range source.joined {
		if joined != nil && joined.view != nil {
			views[i] = joined.view
			metadata.Joined = append(metadata.Joined, joined.address.String())
		}
	}

	return appendValue(buf, metadata, x.Custom.Document(source.Row, source.view, views))
}

// appendValue appends the document for a result of the application's function to buf.
func appendValue(buf []byte, metadata elastic.Metadata, value any) ([]byte, error) {
	fields, err := encodeValue(value)
	if err != nil {
		return nil, err
	}

	return elastic.AppendCustom(buf, metadata, fields)
}

// encodeValue returns a result of the application's function as JSON.
func encodeValue(value any) ([]byte, error) {
	if message, ok := value.(proto.Message); ok && message.ProtoReflect().IsValid() {
		encoded, err := codec.JSON(message)
		if err != nil {
			return nil, err
		}

		value = json.RawMessage(encoded)
	}

	return json.Marshal(value)
}

// addressesOf returns the addresses of the rows that belong to documents.
func (x Index) addressesOf(ids []string) []event.Address {
	addresses := make([]event.Address, len(ids))
	for i, id := range ids {
		addresses[i] = event.StreamKey(id).In(x.List.Type.Log())
	}

	return addresses
}
