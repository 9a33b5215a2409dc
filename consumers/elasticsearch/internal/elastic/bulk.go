package elastic

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"github.com/cqrsflow/cqrsflow/event"
)

// Bulk collects documents for one bulk request. The zero value is empty. It is not safe for concurrent use.
type Bulk struct {
	buf []byte
	ids []event.StreamKey
}

// Bytes is the size of the request.
func (b *Bulk) Bytes() int { return len(b.buf) }

// Add adds a copy of a document, which replaces an older version of itself, and the same one. An empty one deletes
// them.
func (b *Bulk) Add(id event.StreamKey, v event.Version, document []byte) {
	action := `{"index":{"_id":"`
	if len(document) == 0 {
		action = `{"delete":{"_id":"`
	}

	b.buf = append(append(b.buf, action...), id...) // a stream ID needs no escaping
	b.buf = strconv.AppendInt(append(b.buf, `","version":`...), int64(v), 10)
	b.buf = append(b.buf, `,"version_type":"external_gte"}}`+"\n"...)
	if len(document) > 0 {
		b.buf = append(append(b.buf, document...), '\n')
	}

	b.ids = append(b.ids, id)
}

// Failure is a document of a bulk request that the index did not take.
type Failure struct {
	ID     event.StreamKey
	Status int
	Error  *ItemError
}

// Send sends the documents, if there are any, to an index, which must exist. Afterwards, b is empty, also after an
// error.
func (b *Bulk) Send(ctx context.Context, c *Client, index string) ([]Failure, error) {
	if len(b.ids) == 0 {
		return nil, nil
	}

	sent := *b
	*b = Bulk{} // without a response, the transport may still be reading the buffer
	var answer struct {
		Items []struct{ Index, Delete Failure }
	}
	request := esapi.BulkRequest{
		Index:        writes(index),
		RequireAlias: new(true),
		Body:         bytes.NewReader(sent.buf),
		FilterPath:   []string{"items.*.status", "items.*.error"},
	}
	if err := c.Do(ctx, request, &answer); err != nil {
		return nil, err
	}

	if len(answer.Items) != len(sent.ids) {
		return nil, fmt.Errorf("%w: Elasticsearch at %s returned results for %d of %d documents",
			event.ErrUnavailable, c.server, len(answer.Items), len(sent.ids))
	}

	var failures []Failure
	for i, item := range answer.Items {
		// After a conflict, what the index has is newer.
		if f := cmp.Or(item.Index, item.Delete); f.Error != nil && f.Status != http.StatusConflict {
			f.ID = sent.ids[i]
			failures = append(failures, f)
		}
	}

	*b = Bulk{sent.buf[:0], sent.ids[:0]}
	return failures, nil
}
