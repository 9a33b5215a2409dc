package elastic

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/elastic/go-elasticsearch/v8/esapi"
	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/event"
)

// metadataField is the field that cqrsflow reserves in the documents of all indexes.
const metadataField = "cqrsflow"

// Metadata is the value of that field in the documents of a custom index.
type Metadata struct {
	ID     event.StreamID `json:"id"`
	Tenant string         `json:"tenant,omitempty"`
	// Joined contains the addresses of the streams whose views the document may contain.
	Joined []string `json:"joined,omitempty"`
	// Stream is the address of the stream whose event the document describes. It is empty in an index of states.
	Stream string `json:"stream,omitempty"`
}

var (
	metadataMapping = object{"properties": object{
		"id":       object{"type": "keyword"},
		"tenant":   object{"type": "keyword"},
		"joined":   object{"type": "keyword"},
		"stream":   object{"type": "keyword"},
		"hidden":   object{"type": "boolean"},
		"rejected": object{"type": "boolean"},
	}}
	// visibleDocuments is the filter of all aliases.
	visibleDocuments = object{"bool": object{"must_not": object{"term": object{metadataField + ".hidden": true}}}}
)

// Tombstone is a document without data, which no search through an alias finds. It replaces a deletion, because
// Elasticsearch forgets the version of a deleted document after index.gc_deletes. A late write would then restore the
// document.
const Tombstone = `{"cqrsflow":{"hidden":true}}`

// Rejected is the Tombstone for a document that cannot be built, or that the index has rejected.
const Rejected = `{"cqrsflow":{"hidden":true,"rejected":true}}`

// CountVisible returns the number of documents that an index had at its last refresh, without the tombstones.
func (c *Client) CountVisible(ctx context.Context, name string) (int64, error) {
	var response struct {
		Count  int64
		Shards struct{ Failed int } `json:"_shards"`
	}
	request := esapi.CountRequest{Index: []string{name}, Query: "NOT " + metadataField + ".hidden:true"}
	if err := c.Do(ctx, request, &response); err != nil {
		return 0, fmt.Errorf("count the documents of %s: %w", name, err)
	}
	if response.Shards.Failed > 0 {
		return 0, fmt.Errorf("%w: count the documents of %s: some shards have failed", event.ErrUnavailable, name)
	}

	return response.Count, nil
}

// CountRejected returns the number of Rejected documents that an index had at its last refresh.
func (c *Client) CountRejected(ctx context.Context, name string) (int, error) {
	var response struct{ Count int }
	request := esapi.CountRequest{Index: []string{name}, Query: metadataField + ".rejected:true"}
	if err := c.Do(ctx, request, &response); err != nil {
		return 0, fmt.Errorf("count the rejected documents of %s: %w", name, err)
	}

	return response.Count, nil
}

// HasTenants reports whether a search in a custom index can find the document of a tenant.
func (c *Client) HasTenants(ctx context.Context, name string) (bool, error) {
	var response struct{ Count int }
	request := esapi.CountRequest{Index: []string{name}, Query: "_exists_:" + metadataField + ".tenant"}
	if err := c.Do(ctx, request, &response); err != nil {
		return false, fmt.Errorf("look for tenants in %s: %w", name, err)
	}

	return response.Count > 0, nil
}

func isMetadata(field string) bool {
	return field == metadataField || strings.HasPrefix(field, metadataField+".")
}

// AppendCustom appends the document of a custom index to buf. fields is compact JSON, and is null for a Tombstone.
func AppendCustom(buf []byte, metadata Metadata, fields []byte) ([]byte, error) {
	parsed := gjson.ParseBytes(fields)
	if parsed.Type == gjson.Null {
		return append(buf, Tombstone...), nil
	}
	if !parsed.IsObject() {
		return nil, errors.New("it is not a JSON object")
	}

	// A field such as "cqrsflow.tenant" would show the document to another tenant.
	for name := range parsed.ForEach {
		if isMetadata(name.Str) {
			return nil, fmt.Errorf("it has the field %q, which is reserved", metadataField)
		}
	}

	buf = append(buf, bytes.TrimSuffix(fields, []byte("}"))...)
	buf = metadata.appendJSON(appendKey(buf, metadataField))
	return append(buf, '}'), nil
}

func (m Metadata) appendJSON(buf []byte) []byte {
	buf = append(buf, '{')
	buf = gjson.AppendJSONString(appendKey(buf, "id"), string(m.ID))
	if m.Tenant != "" {
		buf = gjson.AppendJSONString(appendKey(buf, "tenant"), m.Tenant)
	}

	if m.Stream != "" {
		buf = gjson.AppendJSONString(appendKey(buf, "stream"), m.Stream)
	}

	if len(m.Joined) > 0 {
		buf = append(appendKey(buf, "joined"), '[')
		for _, address := range m.Joined {
			buf = append(gjson.AppendJSONString(buf, address), ',')
		}

		buf[len(buf)-1] = ']'
	}

	return append(buf, '}')
}
