package elastic

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/elastic/go-elasticsearch/v8/esapi"
)

// Layout contains the settings and the mappings of an index.
type Layout struct {
	Settings object `json:"settings"`
	Mappings object `json:"mappings"`
}

// ParseLayout parses the definition of a custom index, and adds the field of the Metadata.
func ParseLayout(definition string) (Layout, error) {
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(definition), new(any))); ok {
		line := 1 + strings.Count(definition[:syntax.Offset], "\n")
		return Layout{}, fmt.Errorf("it is not JSON: line %d: %w", line, syntax)
	}

	layout := Layout{Settings: object{}}
	decoder := json.NewDecoder(strings.NewReader(definition))
	decoder.UseNumber()
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&layout); err != nil {
		return Layout{}, fmt.Errorf(`it must be an object with "mappings" and, optionally, "settings": %w`, err)
	}

	for _, option := range []string{"_source", "_routing", "enabled"} {
		if _, isSet := layout.Mappings[option]; isSet {
			return Layout{}, fmt.Errorf("remove mappings.%s: cqrsflow needs its default", option)
		}
	}

	properties, ok := layout.Mappings["properties"].(object)
	if !ok {
		return Layout{}, errors.New("it has no object mappings.properties")
	}

	for name := range properties {
		if isMetadata(name) {
			return Layout{}, fmt.Errorf("rename the field %q: cqrsflow uses that name", name)
		}
	}

	properties[metadataField] = metadataMapping
	return layout, nil
}

// String returns the layout as JSON. Neither the spaces of the definition nor the order of its keys affect the result.
func (l Layout) String() string {
	encoded, _ := json.Marshal(l) // cannot fail for decoded JSON
	return string(encoded)
}

// HasPipeline reports whether the settings name an ingest pipeline. The key can be nested or have a prefix.
func (l Layout) HasPipeline() bool {
	settings := Layout{Settings: l.Settings}.String()
	return strings.Contains(settings, `default_pipeline":`) || strings.Contains(settings, `final_pipeline":`)
}

// CheckLayout returns an error that wraps event.ErrConfig if the server rejects a layout. It creates and deletes an
// empty index, because the simulation of a template would need privileges for the whole cluster.
func (c *Client) CheckLayout(ctx context.Context, name string, layout Layout) error {
	sum := sha256.Sum256([]byte(layout.String()))
	trial := c.Name(fmt.Sprintf("%s-check-%x", name, sum[:4]))
	if err := c.create(ctx, esapi.IndicesCreateRequest{Index: trial, WaitForActiveShards: "0"}, layout); err != nil {
		return err
	}

	return c.Delete(context.WithoutCancel(ctx), trial)
}
