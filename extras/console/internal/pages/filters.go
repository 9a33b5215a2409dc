package pages

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// filter is a parameter that selects rows of a list.
type filter struct {
	Name, Description string
	In                string // the location of the parameter in OpenAPI, such as "query"
	Schema            *schema
	// HasPartitionKey is true for the stream ID of a command in a keyed boundary.
	HasPartitionKey bool `json:"x-partition-key"`
}

// pagingParams are the parameters that concern a page, rather than the rows.
var pagingParams = []string{"limit", "cursor", "facets"}

// filters returns the parameters that select or sort the rows of a list or a table.
func (op *operation) filters() []filter {
	return slices.DeleteFunc(slices.Clone(op.Parameters), func(param filter) bool {
		// A page shows only one control for each field.
		isFurtherForm := strings.HasSuffix(param.Name, ".not") || strings.HasSuffix(param.Name, ".all")
		return param.In != "query" || isFurtherForm || slices.Contains(pagingParams, param.Name)
	})
}

// selection contains the filters of a list or a table, and the values that the user has chosen.
type selection struct {
	Filters []filter
	Values  url.Values
}

// selectionOf reads the values of filters from the request's address.
func (c *call) selectionOf(filters []filter) selection {
	chosen := selection{Filters: filters, Values: url.Values{}}
	query := c.r.URL.Query()
	for _, f := range filters {
		for _, v := range query[f.Name] {
			v = strings.TrimSpace(v)
			if v != "" {
				chosen.Values.Add(f.Name, v)
			}
		}
	}

	return chosen
}

// Controls returns the value of each control of a filter. If the filter accepts several values, the last control is
// empty so that the user can add a value.
func (s selection) Controls(f filter) []string {
	// The two schemas are the same only if the filter accepts a single value.
	if values := s.Values[f.Name]; len(values) > 0 && f.valueSchema() == f.Schema {
		return values
	}

	return append(slices.Clip(s.Values[f.Name]), "")
}

// Narrowed reports whether there is a filter or a sort order other than the full-text search.
func (s selection) Narrowed() bool {
	return len(s.Values) > 1 || (len(s.Values) == 1 && !s.Values.Has("q"))
}

// Choices returns the possible values, or nil if the filter has no fixed set of values.
func (f filter) Choices() []string {
	if f.valueSchema().Type == "boolean" {
		return []string{"true", "false"}
	}

	return f.valueSchema().Enum
}

// valueSchema returns the schema of a single value, even if the filter accepts several values.
func (f filter) valueSchema() *schema {
	s := cmp.Or(f.Schema, &schema{})
	return cmp.Or(s.Items, s)
}

// IsTime reports whether the filter of a list takes a date or a time.
func (f filter) IsTime() bool {
	return strings.HasSuffix(f.Description, api.TimeFilterNote)
}

// convertTimeFilters replaces the times in a query, which are in a zone, with instants.
func (s selection) convertTimeFilters(query url.Values, in zone) error {
	for _, f := range s.Filters {
		if !f.IsTime() {
			continue
		}

		parse := in.start
		if strings.HasSuffix(f.Name, "To") {
			parse = in.end
		}

		if err := convertTimes(query, parse, f.Name); err != nil {
			return err
		}
	}

	return nil
}
