package elastic

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
)

// Definition is the version of the mapping and the document format. Raise it when they change, to rebuild the indexes.
const Definition = 6

// object is a JSON object in a request.
type object = map[string]any

// These are the fields that every document has. The fields of a list are named after their columns (see Field).
const (
	ID      = "id"
	Tenant  = "tenant"
	Created = "created"
	Updated = "updated"
)

// ranks names the fields with the texts of each rank.
var ranks = [listing.Ranks]string{"a", "b", "c", "d"}

// Field returns the name of a list's field in documents.
func Field(f listing.Field) string { return "fields." + f.Column }

// Texts returns the name of the field with the texts of a rank.
func Texts(rank int) string { return "texts." + ranks[rank] }

// Name returns the full name of an index: the configured prefix, followed by the suffix.
func (c *Client) Name(suffix string) string { return c.cfg.Prefix + "-" + suffix }

// Create creates an index for the documents of a list, unless it exists, and returns its UUID.
func (c *Client) Create(ctx context.Context, name string, list *listing.List) (uuid string, err error) {
	fields := object{}
	for _, field := range list.Fields {
		kind := "keyword"
		switch field.Kind {
		case listing.Bool:
			kind = "boolean"
		case listing.Integer, listing.Enum:
			kind = "long"
		case listing.Float, listing.Money:
			kind = "double"
		}

		fields[field.Column] = object{"type": kind}
	}

	words := object{"type": "text", "analyzer": "whitespace", "index_prefixes": object{"min_chars": 1, "max_chars": 5}}
	texts := object{}
	for _, name := range ranks {
		texts[name] = words
	}

	body, err := json.Marshal(object{
		// Facets are exact only with one shard.
		"settings": object{"number_of_shards": 1, "auto_expand_replicas": "0-1"},
		"aliases":  object{writeAlias(name): object{}},
		"mappings": object{"dynamic": "strict", "_source": object{"enabled": false}, "properties": object{
			ID:       object{"type": "keyword"},
			Tenant:   object{"type": "keyword"},
			Created:  object{"type": "long"},
			Updated:  object{"type": "long"},
			"fields": object{"properties": fields},
			"texts":  object{"properties": texts},
		}},
	})
	if err != nil {
		return "", err
	}

	err = c.Do(ctx, esapi.IndicesCreateRequest{Index: name, Body: bytes.NewReader(body)}, nil)
	if err != nil && !IsType(err, "resource_already_exists_exception") {
		return "", fmt.Errorf("create search index %s: %w", name, err)
	}

	uuid, err = c.UUID(ctx, name)
	if err != nil {
		return "", err
	}

	if uuid == "" {
		return "", fmt.Errorf("%w: the server at %s does not have the search index %s that it has just created",
			event.ErrUnavailable, c.server, name)
	}

	return uuid, nil
}

// writeAlias returns the alias through which documents are written. Requests require the alias, so that a late request
// does not make Elasticsearch recreate a deleted index.
func writeAlias(name string) string { return name + "-write" }

// UUID returns the UUID of an index, which changes when the index is recreated. The UUID is empty if there is no such
// index.
func (c *Client) UUID(ctx context.Context, name string) (string, error) {
	var found map[string]struct {
		Settings struct {
			Index struct {
				UUID string `json:"uuid"`
			} `json:"index"`
		} `json:"settings"`
	}
	err := c.Do(ctx, esapi.IndicesGetSettingsRequest{
		Index:      []string{name},
		FilterPath: []string{"*.settings.index.uuid"},
	}, &found)
	if IsStatus(err, http.StatusNotFound) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("inspect search index %s: %w", name, err)
	}

	return found[name].Settings.Index.UUID, nil
}

// List returns the names of the indexes that Create has created and whose suffix begins with the given text. It
// recognizes these indexes by their write alias, so it ignores a manual copy with a similar name.
func (c *Client) List(ctx context.Context, suffix string) (names []string, err error) {
	var found map[string]struct{ Aliases map[string]any }
	err = c.Do(ctx, esapi.IndicesGetAliasRequest{Index: []string{c.Name(suffix) + "*"}}, &found)
	if err != nil && !IsStatus(err, http.StatusNotFound) {
		return nil, fmt.Errorf("list the search indexes: %w", err)
	}

	for name, index := range found {
		if _, ours := index.Aliases[writeAlias(name)]; ours {
			names = append(names, name)
		}
	}

	return names, nil
}

// Delete deletes an index, if it exists.
func (c *Client) Delete(ctx context.Context, name string) error {
	request := esapi.IndicesDeleteRequest{Index: []string{name}, IgnoreUnavailable: new(true)}
	if err := c.Do(ctx, request, nil); err != nil {
		return fmt.Errorf("delete search index %s: %w", name, err)
	}

	return nil
}

// Search sends a search and decodes its response into out. Searches with the same preference use the same copies of the
// shards, so that scores stay the same from one page to the next.
func (c *Client) Search(ctx context.Context, name, preference string, body []byte, out any) error {
	return c.Do(ctx, esapi.SearchRequest{
		Index:      []string{name},
		Body:       bytes.NewReader(body),
		SearchType: "dfs_query_then_fetch",
		Preference: preference,
	}, out)
}

// Refresh makes everything that was written to an index visible to searches.
func (c *Client) Refresh(ctx context.Context, name string) error {
	var response struct {
		Shards struct{ Failed int } `json:"_shards"`
	}
	if err := c.Do(ctx, esapi.IndicesRefreshRequest{Index: []string{name}}, &response); err != nil {
		return err
	}

	if response.Shards.Failed > 0 {
		return fmt.Errorf("%w: %d shards of the search index %s were not refreshed",
			event.ErrUnavailable, response.Shards.Failed, name)
	}

	return nil
}
