package elastic

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"github.com/cqrsflow/cqrsflow/event"
)

// Stored is a document as an index has it.
type Stored struct {
	Found   bool
	Version int64 `json:"_version"`
	// Source is empty in a built-in index.
	Source json.RawMessage `json:"_source"`
	Error  *ItemError
}

// Get returns an element for each ID. It also finds documents that searches do not see yet.
func (c *Client) Get(ctx context.Context, index string, ids ...string) (all []Stored, err error) {
	err = divide(ids, func(ids []string) error {
		documents, err := c.get(ctx, index, ids)
		all = append(all, documents...)
		return err
	})
	if err != nil {
		return nil, err
	}

	return all, nil
}

func (c *Client) get(ctx context.Context, index string, ids []string) ([]Stored, error) {
	if len(ids) == 0 {
		return nil, nil
	}

	var response struct{ Docs []Stored }
	if err := c.Do(ctx, esapi.MgetRequest{Index: index, Body: jsonBody(object{"ids": ids})}, &response); err != nil {
		return nil, fmt.Errorf("read from the search index %s: %w", index, err)
	}

	if len(response.Docs) != len(ids) {
		return nil, fmt.Errorf("%w: the search index %s returned %d of %d documents",
			event.ErrUnavailable, index, len(response.Docs), len(ids))
	}

	for _, document := range response.Docs {
		if document.Error != nil {
			return nil, fmt.Errorf("%w: read from the search index %s: %w", event.ErrUnavailable, index, document.Error)
		}
	}

	return response.Docs, nil
}

// DeleteIfOlder deletes a document unless it has at least a version, and reports whether it was older or missing. The
// answer comes from the primary shard, whereas Get can read an outdated replica.
func (c *Client) DeleteIfOlder(ctx context.Context, index string, id string, version int64) (bool, error) {
	var response struct{ Items []struct{ Delete Failure } }
	action := object{"delete": object{"_id": id, "version": version, "version_type": "external"}}
	body := io.MultiReader(jsonBody(action), strings.NewReader("\n"))
	if err := c.Do(ctx, esapi.BulkRequest{Index: index, Body: body}, &response); err != nil {
		return false, err
	}

	return len(response.Items) == 1 && response.Items[0].Delete.Error == nil, nil
}

// ScanJoining is like Scan, but finds only the documents whose Metadata.Joined contains one of the addresses. It may
// visit a document once for each of them.
func (c *Client) ScanJoining(ctx context.Context, index string, addresses []string, visit func([]string) error) error {
	return c.scanTerms(ctx, index, metadataField+".joined", addresses, visit)
}

// ScanStreams is like Scan, but finds only the documents whose Metadata.Stream is one of the addresses.
func (c *Client) ScanStreams(ctx context.Context, index string, addresses []string, visit func([]string) error) error {
	return c.scanTerms(ctx, index, metadataField+".stream", addresses, visit)
}

func (c *Client) scanTerms(ctx context.Context, index, field string, terms []string, visit func([]string) error) error {
	return divide(terms, func(terms []string) error {
		return c.scan(ctx, index, object{"terms": object{field: terms}}, visit)
	})
}

// Scan refreshes an index, and calls visit with the IDs of all documents except tombstones, in pages.
func (c *Client) Scan(ctx context.Context, index string, visit func([]string) error) error {
	return c.scan(ctx, index, visibleDocuments, visit)
}

// scan uses a scroll, because Elasticsearch and OpenSearch have different requests for a point in time.
func (c *Client) scan(ctx context.Context, index string, filter object, visit func([]string) error) error {
	const pageSize, keepAlive = 500, 5 * time.Minute
	if err := c.Refresh(ctx, index); err != nil {
		return err
	}

	var scrollID string
	defer func() {
		if scrollID != "" { // After an error, the scroll expires by itself.
			_ = c.Do(ctx, esapi.ClearScrollRequest{Body: jsonBody(object{"scroll_id": scrollID})}, nil)
		}
	}()

	body := jsonBody(object{"query": filter, "size": pageSize, "sort": "_doc", "_source": false})
	var request esapi.Request = esapi.SearchRequest{Index: []string{index}, Body: body, Scroll: keepAlive}
	for {
		var page scrollPage
		if err := c.Do(ctx, request, &page); err != nil {
			return fmt.Errorf("scan the search index %s: %w", index, err)
		}

		scrollID = page.ScrollID
		if page.Shards.Failed > 0 {
			return fmt.Errorf("%w: %d shards of %s do not respond", event.ErrUnavailable, page.Shards.Failed, index)
		}
		if len(page.Hits.Hits) == 0 {
			return nil
		}

		if err := visit(page.ids()); err != nil {
			return err
		}

		request = esapi.ScrollRequest{Body: jsonBody(object{"scroll_id": scrollID}), Scroll: keepAlive}
	}
}

type scrollPage struct {
	ScrollID string               `json:"_scroll_id"`
	Shards   struct{ Failed int } `json:"_shards"`
	Hits     struct {
		Hits []struct {
			ID string `json:"_id"`
		}
	}
}

func (p scrollPage) ids() (ids []string) {
	for _, hit := range p.Hits.Hits {
		ids = append(ids, hit.ID)
	}

	return ids
}
