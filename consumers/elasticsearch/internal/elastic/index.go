package elastic

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// Definition is the version of the mapping and the document format. Raise it when they change, to rebuild the indexes.
const Definition = 9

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

// LayoutOf returns the layout of a list's built-in index.
func LayoutOf(list *listing.List) Layout {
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

	return Layout{
		// Facets are exact only with one shard.
		Settings: object{"number_of_shards": 1, "auto_expand_replicas": "0-1"},
		Mappings: object{"dynamic": "strict", "_source": object{"enabled": false}, "properties": object{
			ID:            object{"type": "keyword"},
			Tenant:        object{"type": "keyword"},
			Created:       object{"type": "long"},
			Updated:       object{"type": "long"},
			"fields":      object{"properties": fields},
			"texts":       object{"properties": texts},
			metadataField: metadataMapping,
		}},
	}
}

// Create creates an index, unless it exists, and returns its Identity. The error wraps event.ErrConfig if the server
// rejects the layout.
func (c *Client) Create(ctx context.Context, name string, layout Layout) (identity string, err error) {
	if err := c.create(ctx, esapi.IndicesCreateRequest{Index: name}, layout); err != nil {
		return "", fmt.Errorf("create search index %s: %w", name, err)
	}

	identity, err = c.Identity(ctx, name)
	if err == nil && identity == "" {
		return "", fmt.Errorf("%w: the server at %s does not have the search index %s that it has just created",
			event.ErrUnavailable, c.server, name)
	}

	return identity, err
}

// shardLimitReason identifies the error of a full cluster, whose type depends on the node that responds.
const shardLimitReason = "this action would add"

// create adapts the replicas to a cluster that balances zones, unless the layout fixes their number.
func (c *Client) create(ctx context.Context, request esapi.IndicesCreateRequest, layout Layout) error {
	err := c.sendCreate(ctx, request, layout)
	if zones := balancedZones(err); zones > 0 && layout.Settings["number_of_replicas"] == nil {
		settings := object{"number_of_replicas": zones - 1}
		maps.Copy(settings, layout.Settings)
		delete(settings, "auto_expand_replicas")
		err = c.sendCreate(ctx, request, Layout{Settings: settings, Mappings: layout.Mappings})
	}

	switch {
	case IsType(err, "resource_already_exists_exception"):
		return nil
	case IsStatus(err, http.StatusBadRequest) && !strings.Contains(err.Error(), shardLimitReason):
		return fmt.Errorf("%w: the server refuses its settings or mappings: %w", event.ErrConfig, err)
	default:
		return err
	}
}

func (c *Client) sendCreate(ctx context.Context, request esapi.IndicesCreateRequest, layout Layout) error {
	request.Body = jsonBody(object{
		"settings": layout.Settings,
		"mappings": layout.Mappings,
		"aliases":  object{writeAlias(request.Index): aliasDefinition(true)},
	})
	return c.Do(ctx, request, nil)
}

// zoneBalanceReason matches the error with which OpenSearch demands the same number of copies in each zone.
var zoneBalanceReason = regexp.MustCompile(`multiple of total awareness attributes \[(\d+)\]`)

// balancedZones returns the number of zones that such an error names, and otherwise 0.
func balancedZones(err error) int {
	match := zoneBalanceReason.FindStringSubmatch(fmt.Sprint(err))
	if match == nil {
		return 0
	}

	zones, _ := strconv.Atoi(match[1]) // The pattern admits only digits.
	return zones
}

// jsonBody encodes an object that consists of constants and of decoded JSON, which cannot fail.
func jsonBody(value object) io.Reader {
	encoded, _ := json.Marshal(value)
	return bytes.NewReader(encoded)
}

// Identity returns a text that changes when an index is recreated, or restored from a snapshot. It is empty if there is
// no such index.
func (c *Client) Identity(ctx context.Context, name string) (string, error) {
	var found map[string]struct {
		Settings struct {
			Index struct {
				UUID string
				// An index keeps its UUID if a snapshot is restored over it, but gets a new history.
				History struct{ UUID string }
			}
		}
	}
	err := c.Do(ctx, esapi.IndicesGetSettingsRequest{
		Index:      []string{name},
		FilterPath: []string{"*.settings.index.uuid", "*.settings.index.history.uuid"},
	}, &found)
	if IsType(err, "index_not_found_exception") {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("inspect search index %s: %w", name, err)
	}

	settings := found[name].Settings.Index
	return settings.UUID + settings.History.UUID, nil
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
// shards, so that scores stay the same from one page to the next. A search finds no tombstones, and fails if a shard
// does not respond.
func (c *Client) Search(ctx context.Context, name, preference string, body []byte, out any) error {
	return c.Do(ctx, esapi.SearchRequest{
		Index:                     []string{writeAlias(name)},
		AllowPartialSearchResults: new(false),
		Body:                      bytes.NewReader(body),
		SearchType:                "dfs_query_then_fetch",
		Preference:                preference,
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
