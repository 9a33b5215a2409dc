package pages

import (
	"cmp"
	"net/url"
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

// convertTimeFilters replaces the times in the filters of a list, which are in a zone, with instants.
func (a *aggregate) convertTimeFilters(query url.Values, in zone) error {
	for _, f := range a.Filters {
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
