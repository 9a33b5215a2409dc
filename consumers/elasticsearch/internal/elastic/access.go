package elastic

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/elastic/go-elasticsearch/v8/esapi"
	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/event"
)

// role contains the same permissions for each kind of server, as formats with the pattern of the indexes.
type role struct{ elasticsearch, openSearch string }

var (
	readerRole = role{
		elasticsearch: `{"indices": [{"names": [%q], "privileges": ["read", "view_index_metadata", "maintenance"]}]}`,
		openSearch: `{"index_permissions": [{"index_patterns": [%q], ` +
			`"allowed_actions": ["read", "indices:admin/aliases/get", "indices:admin/refresh*"]}]}`,
	}
	writerRole = role{
		elasticsearch: `{"indices": [{"names": [%q], "privileges": ["read", "write", "manage"]}]}`,
		// OpenSearch counts bulk requests, multi-gets and scrolls as requests to the cluster.
		openSearch: `{"cluster_permissions": ["cluster_composite_ops", "indices:data/read/scroll/clear"], ` +
			`"index_permissions": [{"index_patterns": [%q], "allowed_actions": ["read", "write", "manage"]}]}`,
	}
)

// openSearchDenial begins the reason with which OpenSearch denies a request.
const openSearchDenial = "no permissions for"

// CheckAccess tries the requests with which the role api searches the indexes. If needsWrite is true, it also tries
// those of the role project, on an index that it creates and deletes. If one is denied, the error wraps
// event.ErrConfig, and contains the role that the user needs.
func (c *Client) CheckAccess(ctx context.Context, needsWrite bool) error {
	trial := c.Name("access-check-" + uuid.NewString()[:8])
	needed := readerRole
	err := c.tryReading(ctx, trial)
	if needsWrite {
		needed = writerRole
		if err == nil {
			err = c.tryWriting(ctx, trial)
		}
	}

	reason, isDenied := denial(err)
	if !isDenied {
		return err
	}

	format := needed.elasticsearch
	if strings.Contains(reason, openSearchDenial) {
		format = needed.openSearch
	}

	return fmt.Errorf("%w: the user at %s lacks privileges (%s); it needs this role:\n%s",
		event.ErrConfig, c.server, reason, fmt.Sprintf(format, c.Name("*")))
}

// denial returns the server's reason if err means that the user lacks a privilege.
func denial(err error) (reason string, isDenied bool) {
	if response, ok := errors.AsType[*ResponseError](err); ok {
		return response.Reason, response.Status == http.StatusForbidden && !isIndexState(response.Type)
	}
	if item, ok := errors.AsType[*ItemError](err); ok {
		return item.reason(), item.Type == "security_exception"
	}

	return "", false
}

// tryReading needs no existing index, because the servers check the privileges first.
func (c *Client) tryReading(ctx context.Context, index string) error {
	if _, err := c.List(ctx, ""); err != nil {
		return err
	}

	if err := c.Search(ctx, index, "", []byte("{}"), nil); err != nil && !IsStatus(err, http.StatusNotFound) {
		return err
	}

	if err := c.Refresh(ctx, index); !IsStatus(err, http.StatusNotFound) {
		return err
	}

	return nil
}

func (c *Client) tryWriting(ctx context.Context, index string) (err error) {
	// Deleting comes first, so that a user who may not delete leaves no index behind.
	if err := c.Delete(ctx, index); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.deleteTrial(ctx, index)) }()

	if _, err := c.Create(ctx, index, Layout{Settings: object{}, Mappings: object{"dynamic": false}}); err != nil {
		return err
	}

	if err := c.updateAliases(ctx, writeAlias(index), addAlias(index, writeAlias(index))); err != nil {
		return err
	}

	const id = "check"
	var bulk Bulk
	bulk.Add(id, 1, []byte(Tombstone))
	failures, err := bulk.Send(ctx, c, index)
	if err != nil {
		return err
	}
	if len(failures) > 0 {
		return fmt.Errorf("write to the search index %s: %w", index, failures[0].Error)
	}

	if _, err := c.Get(ctx, index, id); err != nil {
		return err
	}

	return c.tryScrolling(ctx, index)
}

// deleteTrial deletes an index even if ctx has ended. It then waits only briefly, because the server may hang.
func (c *Client) deleteTrial(ctx context.Context, index string) error {
	if ctx.Err() == nil {
		return c.Delete(ctx, index)
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	return c.Delete(ctx, index)
}

// tryScrolling differs from Scan in that it reports a scroll that cannot be cleared. A node allows only 500 of them.
func (c *Client) tryScrolling(ctx context.Context, index string) error {
	var page scrollPage
	if err := c.Do(ctx, esapi.SearchRequest{Index: []string{index}, Scroll: time.Minute}, &page); err != nil {
		return err
	}

	scroll := object{"scroll_id": page.ScrollID}
	if err := c.Do(ctx, esapi.ScrollRequest{Body: jsonBody(scroll), Scroll: time.Minute}, nil); err != nil {
		return err
	}

	return c.Do(ctx, esapi.ClearScrollRequest{Body: jsonBody(scroll)}, nil)
}
