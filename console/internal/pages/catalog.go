package pages

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// catalog has the aggregates in the API's document. An aggregate that is registered there also appears in the console.
type catalog struct {
	Aggregates []aggregate
	Queries    []question
	schemas    map[string]*schema
}

// aggregate is an aggregate type of the API.
type aggregate struct {
	// Name is the type in a stream's name, such as order. Plural is its name in paths.
	Name, Plural string
	Commands     []command
	// Shown is set if the API returns a stream's current state without its history.
	Shown bool
	// Listed is set if it has a list. Filters are the parameters that the list can be filtered by, and Facets the texts
	// whose values can be counted.
	Listed  bool
	Filters []filter
	Facets  []string
}

// question is a query that the program adds.
type question struct {
	// Name is its path below /v1/.
	Name, Summary string
	Params        []filter
}

// filter is a parameter that selects rows of a list.
type filter struct {
	Name, Description string
	In                string
	Schema            *schema
}

// Choices returns the possible values, or nil if there are too many.
func (f filter) Choices() []string {
	if f.value().Type == "boolean" {
		return []string{"true", "false"}
	}

	return f.value().Enum
}

// value returns the schema of one value, also if the filter takes several.
func (f filter) value() *schema {
	s := cmp.Or(f.Schema, &schema{})
	return cmp.Or(s.Items, s)
}

// command is a command that the API accepts.
type command struct {
	Name, Summary, About string
	Schema               *schema
	Example              json.RawMessage
}

// schema is the part of JSON Schema that the document uses for commands.
type schema struct {
	Ref                  string `json:"$ref"`
	Type, Format         string
	Description, Pattern string
	Properties           map[string]*schema
	Required, Enum       []string
	Items                *schema
	MinLength, MaxLength *int
	MinItems, MaxItems   *int
	Minimum, Maximum     *float64
}

// UnmarshalJSON implements json.Unmarshaler. In OpenAPI 3.1, a schema can also be a boolean, its type a list such as
// ["string", "null"], and an enum can have values of any type.
func (s *schema) UnmarshalJSON(b []byte) error {
	if b[0] != '{' {
		return nil
	}

	type plain schema
	v := struct {
		*plain
		Type any
		Enum []any
	}{plain: (*plain)(s)}
	if err := json.Unmarshal(b, &v); err != nil {
		return err
	}

	types, several := v.Type.([]any)
	if !several {
		types = []any{v.Type}
	}

	for _, t := range types {
		if name, ok := t.(string); ok && name != "null" && s.Type == "" {
			s.Type = name
		}
	}

	for _, value := range v.Enum {
		if value != nil {
			s.Enum = append(s.Enum, fmt.Sprint(value))
		}
	}

	return nil
}

// of returns the aggregate with that name, or nil.
func (c *catalog) of(name string) *aggregate {
	for i := range c.Aggregates {
		if c.Aggregates[i].Name == name {
			return &c.Aggregates[i]
		}
	}

	return nil
}

func (a *aggregate) command(name string) *command {
	for i := range a.Commands {
		if a.Commands[i].Name == name {
			return &a.Commands[i]
		}
	}

	return nil
}

// resolve follows references.
func (c *catalog) resolve(s *schema) *schema {
	for range 8 {
		if s == nil || s.Ref == "" {
			break
		}

		s = c.schemas[s.Ref[strings.LastIndexByte(s.Ref, '/')+1:]]
	}

	if s == nil {
		return &schema{}
	}

	return s
}

// catalogCache keeps the catalog for catalogAge, because it changes only with the API's version.
type catalogCache struct {
	mu   sync.Mutex
	last *catalog
	at   time.Time
}

const catalogAge = time.Minute

// lastKnown returns the catalog without asking the API; nil if there is none yet.
func (c *call) lastKnown() *catalog {
	cache := &c.Console.catalog
	cache.mu.Lock()
	defer cache.mu.Unlock()
	return cache.last
}

// known returns the catalog. If the document cannot be fetched again, it returns the previous one.
func (c *call) known() (*catalog, error) {
	cache := &c.Console.catalog
	cache.mu.Lock()
	last, at := cache.last, cache.at
	cache.mu.Unlock()
	if last != nil && c.cfg.Now().Sub(at) < catalogAge {
		return last, nil
	}

	var doc document
	if _, err := c.ask(http.MethodGet, "/openapi.json", nil, &doc); err != nil {
		if last != nil {
			return last, nil
		}

		return nil, err
	}

	last = doc.catalog()
	cache.mu.Lock()
	defer cache.mu.Unlock()
	cache.last, cache.at = last, c.cfg.Now()
	return last, nil
}

// document is the part of the OpenAPI document that the console uses.
type document struct {
	Paths      map[string]operations
	Components struct{ Schemas map[string]*schema }
}

// operations are those of a path, by method.
type operations map[string]*operation

// UnmarshalJSON implements json.Unmarshaler. It ignores what else a path can have, such as a summary.
func (o *operations) UnmarshalJSON(b []byte) error {
	var v struct{ Get, Post *operation }
	err := json.Unmarshal(b, &v)
	*o = operations{"get": v.Get, "post": v.Post}
	return err
}

type operation struct {
	OperationID, Summary, Description string
	Parameters                        []filter
	RequestBody                       *struct {
		Content map[string]struct {
			Schema  *schema
			Example json.RawMessage
		}
	}
}

// catalog finds streams by the operation that lists their events, and commands by their paths.
func (d *document) catalog() *catalog {
	c := &catalog{schemas: d.Components.Schemas}
	for path, ops := range d.Paths {
		plural, ok := strings.CutSuffix(strings.TrimPrefix(path, "/v1/"), "/{id}/events")
		if ok && ops["get"] != nil {
			c.Aggregates = append(c.Aggregates, aggregate{
				Name:   strings.TrimPrefix(ops["get"].OperationID, "listEventsOf_"),
				Plural: plural,
			})
		}

		if op := ops["get"]; op != nil && strings.HasPrefix(op.OperationID, "own_") && !strings.Contains(path, "{") {
			c.Queries = append(c.Queries, question{
				strings.TrimPrefix(path, "/v1/"), op.Summary,
				slices.DeleteFunc(slices.Clone(op.Parameters), func(f filter) bool { return f.In != "query" }),
			})
		}
	}

	slices.SortFunc(c.Queries, func(a, b question) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(c.Aggregates, func(a, b aggregate) int { return cmp.Compare(b.Name, a.Name) })
	for i := range c.Aggregates {
		a := &c.Aggregates[i]
		a.Shown = d.Paths["/v1/"+a.Plural+"/{id}"]["get"] != nil
		for path, ops := range d.Paths {
			name, ok := strings.CutPrefix(path, "/v1/"+a.Plural+"/{id}/")
			op := ops["post"]
			if !ok || op == nil || op.RequestBody == nil || strings.Contains(name, "/") {
				continue
			}

			body := op.RequestBody.Content["application/json"]
			a.Commands = append(a.Commands, command{
				Name:    name,
				Summary: op.Summary,
				About:   op.Description,
				Schema:  c.resolve(body.Schema),
				Example: body.Example,
			})
		}

		if op := d.Paths["/v1/"+a.Plural]["get"]; op != nil && op.OperationID == "list_"+a.Name {
			a.Listed = true
			for _, f := range op.Parameters {
				switch {
				case f.In != "query" || f.Name == "limit" || f.Name == "cursor":
				case strings.HasSuffix(f.Name, ".not") || strings.HasSuffix(f.Name, ".all"):
					// The form has one control for each field.
				case f.Name == "facets":
					a.Facets = f.Choices()
				default:
					a.Filters = append(a.Filters, f)
				}
			}

			a.Facets = slices.DeleteFunc(slices.Clone(a.Facets), func(name string) bool {
				return slices.ContainsFunc(a.Filters, func(f filter) bool {
					return f.Name == name && f.value().Type == "integer"
				})
			})
		}

		slices.SortFunc(a.Commands, func(a, b command) int { return cmp.Compare(a.Name, b.Name) })
	}

	return c
}
