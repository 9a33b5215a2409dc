package elastic

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"github.com/cqrsflow/cqrsflow/event"
)

// writeAlias returns the alias through which documents are written. Requests require the alias, so that a late request
// does not make Elasticsearch recreate a deleted index. The alias also marks the index as one of cqrsflow.
func writeAlias(name string) string { return name + "-write" }

// Aliases contains the aliases of indexes, by the names of the indexes.
type Aliases map[string]struct{ Aliases map[string]any }

// Has reports whether an index has an alias.
func (a Aliases) Has(index, alias string) bool {
	_, found := a[index].Aliases[alias]
	return found
}

// Created returns the indexes that Client.Create has created, sorted. It ignores a manual copy with a similar name.
func (a Aliases) Created() []string {
	isForeign := func(index string) bool { return !a.Has(index, writeAlias(index)) }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a)), isForeign)
}

// Aliases returns the aliases of the open and closed indexes whose suffix (see Name) begins with a text.
func (c *Client) Aliases(ctx context.Context, suffix string) (found Aliases, err error) {
	request := esapi.IndicesGetAliasRequest{Index: []string{c.Name(suffix) + "*"}, ExpandWildcards: "all"}
	if err := c.Do(ctx, request, &found); err != nil && !IsStatus(err, http.StatusNotFound) {
		return nil, fmt.Errorf("list the search indexes: %w", err)
	}

	return found, nil
}

// List returns the names of the indexes that Create has created and whose suffix begins with a text.
func (c *Client) List(ctx context.Context, suffix string) ([]string, error) {
	found, err := c.Aliases(ctx, suffix)
	return found.Created(), err
}

// RestoreWriteAlias adds the write alias of an index again, if it has been removed.
func (c *Client) RestoreWriteAlias(ctx context.Context, current Aliases, index string) error {
	if _, exists := current[index]; !exists || current.Has(index, writeAlias(index)) {
		return nil
	}

	return c.updateAliases(ctx, writeAlias(index), addAlias(index, writeAlias(index)))
}

// MoveAlias makes an alias show only the target, or nothing if the target is empty. The change is atomic. An index that
// Create has not created keeps the alias.
func (c *Client) MoveAlias(ctx context.Context, current Aliases, alias, target string) error {
	var actions []object
	for _, index := range current.Created() {
		if index != target && current.Has(index, alias) {
			actions = append(actions, object{"remove": object{"index": index, "alias": alias}})
		}
	}

	if target != "" && !current.Has(target, alias) {
		if err := c.CheckAliasUnused(ctx, alias); err != nil {
			return err
		}

		actions = append(actions, addAlias(target, alias))
	}

	return c.updateAliases(ctx, alias, actions...)
}

// CheckAliasUnused returns an error that wraps event.ErrConfig if a name belongs to somebody else's index or alias.
func (c *Client) CheckAliasUnused(ctx context.Context, alias string) error {
	var found Aliases
	err := c.Do(ctx, esapi.IndicesGetAliasRequest{Index: []string{alias}}, &found)
	if err != nil && !IsStatus(err, http.StatusNotFound) {
		return fmt.Errorf("look up the alias %s: %w", alias, err)
	}

	for index := range found {
		if !strings.HasPrefix(index, alias+"-") || !found.Has(index, writeAlias(index)) {
			return fmt.Errorf("%w: the name of the alias %s is in use for the index %s, which cqrsflow has not "+
				"created; free the name, or choose another Name", event.ErrConfig, alias, index)
		}
	}

	return nil
}

// aliasDefinition is explicit about the write index, of which an alias can only have one. The server thus refuses to
// restore a snapshot under another name with its aliases, which would make erased documents searchable again.
func aliasDefinition(isForWrites bool) object {
	return object{"filter": visibleDocuments, "is_write_index": isForWrites}
}

func addAlias(index, alias string) object {
	action := aliasDefinition(alias == writeAlias(index))
	action["index"] = index
	action["alias"] = alias
	return object{"add": action}
}

func (c *Client) updateAliases(ctx context.Context, alias string, actions ...object) error {
	if len(actions) == 0 {
		return nil
	}

	request := esapi.IndicesUpdateAliasesRequest{Body: jsonBody(object{"actions": actions})}
	if err := c.Do(ctx, request, nil); err != nil {
		return fmt.Errorf("update the alias %s: %w", alias, err)
	}

	return nil
}
