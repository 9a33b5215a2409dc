package elastic

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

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

	// These are positions in the body: of the line with the action, of the document, and of the end of the document.
	action, start, end int
}

// Bytes returns the size of the request.
func (b *Bulk) Bytes() int { return len(b.buf) }

// Add appends a copy of a document to the request. The document replaces an indexed document of the same or an older
// version.
func (b *Bulk) Add(id string, version int64, document []byte) {
	item := Item{ID: id, Version: version, action: len(b.buf)}
	b.buf = append(b.buf, `{"index":{"_id":"`...)
	b.buf = append(b.buf, id...) // the IDs of streams, tenants and aggregate types need no escaping
	b.buf = append(b.buf, `","version":`...)
	b.buf = strconv.AppendInt(b.buf, version, 10)
	if string(document) == Tombstone || string(document) == Rejected {
		// An index's default_pipeline would fail for lack of its fields, or drop the document.
		b.buf = append(b.buf, `,"pipeline":"_none"`...)
	}

	b.buf = append(b.buf, `,"version_type":"external_gte"}}`+"\n"...)
	item.start, item.end = len(b.buf), len(b.buf)+len(document)
	b.items = append(b.items, item)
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

// missingPipelineReason begins the error for every document of an index whose ingest pipeline does not exist.
const missingPipelineReason = "pipeline with id ["

// IsTooLarge reports whether the document exceeds the limit for a request. The Error then quotes nothing.
func (f Failure) IsTooLarge() bool { return f.Status == http.StatusRequestEntityTooLarge }

// MayBeInvalid reports whether the content of the document may have caused the failure.
func (f Failure) MayBeInvalid() bool {
	switch {
	case f.IsTooLarge(), f.Error.Type == "fail_processor_exception": // An ingest pipeline fails with status 500.
		return true
	case isIndexState(f.Error.Type), strings.HasPrefix(f.Error.Reason, missingPipelineReason):
		return false
	default:
		return f.Status == http.StatusBadRequest
	}
}

// Send sends the documents, if there are any, to an index, which must exist. It divides a request that is too large.
// Afterwards the Bulk is empty, even after an error.
func (b *Bulk) Send(ctx context.Context, client *Client, index string) (failures []Failure, err error) {
	if len(b.items) == 0 {
		return nil, nil
	}

	sent := *b
	*b = Bulk{}
	isReusable := true // After an error, which can precede the end of the request, the transport may still be reading.
	err = divide(sent.items, func(items []Item) error {
		failed, err := sent.send(ctx, client, index, items)
		isReusable = isReusable && err == nil
		if isTooLarge(err) && len(items) == 1 {
			failures = append(failures, sent.tooLarge(items[0]))
			return nil
		}

		failures = append(failures, failed...)
		return err
	})
	if err != nil {
		return nil, err
	}

	if isReusable {
		*b = Bulk{buf: sent.buf[:0], items: sent.items[:0]}
	}

	return failures, nil
}

// send sends consecutive items. It first asks only whether any document has failed, because writing and parsing a
// result for each document takes a noticeable share of the time. If one has, send repeats the request to learn which.
// The versions of the documents make the repetition harmless.
func (b *Bulk) send(ctx context.Context, client *Client, index string, items []Item) ([]Failure, error) {
	var summary struct{ Errors *bool }
	if err := client.Do(ctx, b.request(index, items, "errors"), &summary); err != nil {
		return nil, err
	}
	if summary.Errors != nil && !*summary.Errors {
		return nil, nil
	}

	var response struct {
		Items []struct{ Index Failure }
	}
	if err := client.Do(ctx, b.request(index, items, "items.*.status", "items.*.error"), &response); err != nil {
		return nil, err
	}

	if len(response.Items) != len(items) {
		return nil, fmt.Errorf("%w: Elasticsearch at %s returned results for %d of %d documents",
			event.ErrUnavailable, client.server, len(response.Items), len(items))
	}

	var failures []Failure
	for i, item := range response.Items {
		// A conflict is not a failure: the index contains a newer version.
		if result := item.Index; result.Error != nil && result.Status != http.StatusConflict {
			failures = append(failures, b.failure(items[i], result.Status, result.Error))
		}
	}

	return failures, nil
}

func (b *Bulk) failure(item Item, status int, reason *ItemError) Failure {
	return Failure{Item: item, Document: bytes.Clone(b.buf[item.start:item.end]), Status: status, Error: reason}
}

func (b *Bulk) tooLarge(item Item) Failure {
	return b.failure(item, http.StatusRequestEntityTooLarge, &ItemError{
		Type: "document_too_large",
		Reason: fmt.Sprintf("it has %d bytes, which the server or a proxy refuses with status 413; "+
			"raise that limit, or make the document smaller", item.end-item.start),
	})
}

// request returns the request for consecutive items. Its response contains only the named fields.
func (b *Bulk) request(index string, items []Item, fields ...string) esapi.BulkRequest {
	first, last := items[0], items[len(items)-1]
	return esapi.BulkRequest{
		Index:        writeAlias(index),
		RequireAlias: new(true),
		Body:         bytes.NewReader(b.buf[first.action : last.end+len("\n")]),
		FilterPath:   fields,
	}
}
