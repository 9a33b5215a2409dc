package elastic

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"github.com/cqrsflow/cqrsflow/event"
)

// Bulk collects documents for one bulk request. The zero value is empty. It is not safe for concurrent use.
type Bulk struct {
	buf   []byte // the body of the request
	items []Item // in the order of the body
}

// Item identifies a document of a bulk request.
type Item struct {
	ID      string
	Version int64

	start, end int // the position of the document in the body
}

// Bytes returns the size of the request.
func (b *Bulk) Bytes() int { return len(b.buf) }

// Add appends a copy of a document to the request. The document replaces an indexed document of the same or an older
// version.
func (b *Bulk) Add(id string, version int64, document []byte) {
	b.buf = append(b.buf, `{"index":{"_id":"`...)
	b.buf = append(b.buf, id...) // the IDs of streams, tenants and aggregate types need no escaping
	b.buf = append(b.buf, `","version":`...)
	b.buf = strconv.AppendInt(b.buf, version, 10)
	b.buf = append(b.buf, `,"version_type":"external_gte"}}`+"\n"...)
	b.items = append(b.items, Item{ID: id, Version: version, start: len(b.buf), end: len(b.buf) + len(document)})
	b.buf = append(b.buf, document...)
	b.buf = append(b.buf, '\n')
}

// Failure is a document of a bulk request that the index did not accept.
type Failure struct {
	Item
	Document []byte // a copy of what was sent
	Status   int
	Error    *ItemError
}

// MayBeInvalid reports whether the content of the document may have caused the failure.
func (f Failure) MayBeInvalid() bool {
	return f.Status == http.StatusBadRequest && !isIndexState(f.Error.Type)
}

// Send sends the documents, if there are any, to an index, which must exist. Afterwards the Bulk is empty, even after
// an error.
func (b *Bulk) Send(ctx context.Context, client *Client, index string) ([]Failure, error) {
	if len(b.items) == 0 {
		return nil, nil
	}

	sent := *b
	// The buffer is reused only after a response. Without a response, the transport may still be reading it.
	*b = Bulk{}
	failures, err := sent.send(ctx, client, index)
	if err != nil {
		return nil, err
	}

	*b = Bulk{buf: sent.buf[:0], items: sent.items[:0]}
	return failures, nil
}

// send first asks only whether any document has failed, because writing and parsing a result for each document takes
// a noticeable share of the time. If one has, send repeats the request to learn which. The versions of the documents
// make the repetition harmless.
func (b *Bulk) send(ctx context.Context, client *Client, index string) ([]Failure, error) {
	var summary struct{ Errors *bool }
	if err := client.Do(ctx, b.request(index, "errors"), &summary); err != nil {
		return nil, err
	}
	if summary.Errors != nil && !*summary.Errors {
		return nil, nil
	}

	var response struct {
		Items []struct{ Index Failure }
	}
	if err := client.Do(ctx, b.request(index, "items.*.status", "items.*.error"), &response); err != nil {
		return nil, err
	}

	if len(response.Items) != len(b.items) {
		return nil, fmt.Errorf("%w: Elasticsearch at %s returned results for %d of %d documents",
			event.ErrUnavailable, client.server, len(response.Items), len(b.items))
	}

	var failures []Failure
	for i, item := range response.Items {
		// A conflict is not a failure: the index contains a newer version.
		if result := item.Index; result.Error != nil && result.Status != http.StatusConflict {
			result.Item = b.items[i]
			result.Document = bytes.Clone(b.buf[result.start:result.end])
			failures = append(failures, result)
		}
	}

	return failures, nil
}

// request returns the request for the documents. Its response contains only the named fields.
func (b *Bulk) request(index string, fields ...string) esapi.BulkRequest {
	return esapi.BulkRequest{
		Index:        writeAlias(index),
		RequireAlias: new(true),
		Body:         bytes.NewReader(b.buf),
		FilterPath:   fields,
	}
}
