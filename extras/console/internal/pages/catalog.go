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

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// catalog contains the aggregates, tables and custom queries of the API's OpenAPI document. Every aggregate in that
// document appears in the console.
type catalog struct {
	Aggregates []aggregate
	Tables     []reportTable
	Queries    []customQuery
	schemas    map[string]*schema
}

// aggregate is an aggregate type of the API.
type aggregate struct {
	// Name is the type in a stream's name, such as order. Plural is its name in paths.
	Name, Plural string
	Commands     []command
	// IsKeyed is true if the IDs of its streams begin with a partition key.
	IsKeyed bool
	// HasStateEndpoint is true if the API returns a stream's current state without its history.
	HasStateEndpoint bool
	// HasList is true if the aggregate has a list. Filters are the parameters that filter the list. Facets are the text
	// fields whose values can be counted.
	HasList bool
	Filters []filter
	Facets  []string

	catalog *catalog
}

// customQuery is a query that the application adds to the API.
type customQuery struct {
	// Name is its path below /v1/.
	Name, Summary string
	Params        []filter
	// ReturnsMap is true if the names in the response's object are data, rather than the fields of a struct.
	ReturnsMap bool
	// HasDownload is true if the API can respond with CSV.
	HasDownload bool
}

// command is a command that the API accepts.
type command struct {
	Name, Summary, About string
	Schema               *schema
	Example              json.RawMessage
}

// schema is the part of JSON Schema that the console uses.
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
	AllOf                []*schema
	AdditionalProperties *schema
	// ZeroValue is the value that a field has if a message omits it. It is nil if the field is then unset.
	ZeroValue json.RawMessage `json:"x-zero-value"`
}

// UnmarshalJSON implements json.Unmarshaler. In OpenAPI 3.1, a schema can also be a boolean, its type a list such as
// ["string", "null"], and an enum can have values of any type.
func (s *schema) UnmarshalJSON(data []byte) error {
	if data[0] != '{' { // a boolean schema has no fields
		return nil
	}

	type plain schema // has no UnmarshalJSON method, which avoids infinite recursion
	decoded := struct {
		*plain
		Type any
		Enum []any
	}{plain: (*plain)(s)}
	if err := json.Unmarshal(data, &decoded); err != nil {
		return err
	}

	types, isList := decoded.Type.([]any)
	if !isList {
		types = []any{decoded.Type}
	}

	for _, t := range types {
		if name, ok := t.(string); ok && name != "null" && s.Type == "" {
			s.Type = name
		}
	}

	for _, value := range decoded.Enum {
		if value != nil {
			s.Enum = append(s.Enum, fmt.Sprint(value))
		}
	}

	return nil
}

// findAggregate returns the aggregate with that name, or nil.
func (c *catalog) findAggregate(name string) *aggregate {
	for i := range c.Aggregates {
		if c.Aggregates[i].Name == name {
			return &c.Aggregates[i]
		}
	}

	return nil
}

func (a *aggregate) findCommand(name string) *command {
	for i := range a.Commands {
		if a.Commands[i].Name == name {
			return &a.Commands[i]
		}
	}

	return nil
}

// maxReferences limits the length of a chain of references, because references can form a cycle.
const maxReferences = 8

// resolve follows references. It returns an empty schema if s is nil or a reference is unknown.
func (c *catalog) resolve(s *schema) *schema {
	for range maxReferences {
		if s == nil || s.Ref == "" {
			break
		}

		name := s.Ref[strings.LastIndexByte(s.Ref, '/')+1:]
		s = c.schemas[name]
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
	at   time.Time // when last was fetched
}

// catalogAge is how long a catalog is used before the OpenAPI document is fetched again.
const catalogAge = time.Minute

// loadCatalog returns the catalog, and fetches the document if the cache has expired. If that fails, it returns the
// previous catalog.
func (c *call) loadCatalog() (*catalog, error) {
	cache := &c.Console.catalog
	cache.mu.Lock()
	last, at := cache.last, cache.at
	cache.mu.Unlock()
	if last != nil && c.cfg.Now().Sub(at) < catalogAge {
		return last, nil
	}

	var doc document
	if _, err := c.request(http.MethodGet, "/openapi.json", nil, &doc); err != nil {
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

// operations are the operations of a path, by method.
type operations map[string]*operation

// UnmarshalJSON implements json.Unmarshaler. It ignores the other members of a path, such as a summary.
func (o *operations) UnmarshalJSON(b []byte) error {
	var v struct{ Get, Post *operation }
	err := json.Unmarshal(b, &v)
	*o = operations{"get": v.Get, "post": v.Post}
	return err
}

// operation is an OpenAPI operation: one HTTP method of a path.
type operation struct {
	OperationID, Summary, Description string
	Parameters                        []filter
	RequestBody                       *messageBody
	Responses                         map[string]messageBody // by status
	Table                             *reportTable           `json:"x-table"`
}

// messageBody is the body of a request or a response, by media type.
type messageBody struct {
	Content map[string]struct {
		Schema  *schema
		Example json.RawMessage
	}
}

// catalog builds the catalog. It recognizes an aggregate by the operation that lists its events, and a command by its
// path.
func (d *document) catalog() *catalog {
	result := &catalog{schemas: d.Components.Schemas}
	for path, ops := range d.Paths {
		plural, ok := strings.CutSuffix(strings.TrimPrefix(path, "/v1/"), "/{id}/events")
		if ok && ops["get"] != nil {
			result.Aggregates = append(result.Aggregates, aggregate{
				Name:    strings.TrimPrefix(ops["get"].OperationID, "listEventsOf_"),
				Plural:  plural,
				catalog: result,
			})
		}

		if op := ops["get"]; op != nil && op.Table != nil {
			described := *op.Table
			described.Path, described.Filters = path, op.filters()
			result.Tables = append(result.Tables, described)
		}

		// The operation IDs of custom queries start with "own_". Queries with path parameters are left out.
		if op := ops["get"]; op != nil && strings.HasPrefix(op.OperationID, "own_") && !strings.Contains(path, "{") {
			params := slices.DeleteFunc(slices.Clone(op.Parameters), func(f filter) bool { return f.In != "query" })
			response := result.resolve(op.Responses["200"].Content["application/json"].Schema)
			_, hasDownload := op.Responses["200"].Content[api.CSVContentType]
			result.Queries = append(result.Queries, customQuery{
				Name:        strings.TrimPrefix(path, "/v1/"),
				Summary:     op.Summary,
				Params:      params,
				ReturnsMap:  response.Type == "object" && len(response.Properties) == 0,
				HasDownload: hasDownload,
			})
		}
	}

	slices.SortFunc(result.Tables, func(a, b reportTable) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(result.Queries, func(a, b customQuery) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(result.Aggregates, func(a, b aggregate) int { return cmp.Compare(b.Name, a.Name) })
	for i := range result.Aggregates {
		agg := &result.Aggregates[i]
		agg.HasStateEndpoint = d.Paths["/v1/"+agg.Plural+"/{id}"]["get"] != nil
		for path, ops := range d.Paths {
			name, ok := strings.CutPrefix(path, "/v1/"+agg.Plural+"/{id}/")
			op := ops["post"]
			if !ok || op == nil || op.RequestBody == nil || strings.Contains(name, "/") {
				continue
			}

			agg.IsKeyed = slices.ContainsFunc(op.Parameters, func(f filter) bool { return f.HasPartitionKey })
			body := op.RequestBody.Content["application/json"]
			agg.Commands = append(agg.Commands, command{
				Name:    name,
				Summary: op.Summary,
				About:   op.Description,
				Schema:  result.resolve(body.Schema),
				Example: body.Example,
			})
		}

		if op := d.Paths["/v1/"+agg.Plural]["get"]; op != nil && op.OperationID == "list_"+agg.Name {
			agg.setList(op)
		}

		slices.SortFunc(agg.Commands, func(a, b command) int { return cmp.Compare(a.Name, b.Name) })
	}

	return result
}

// setList takes the filters and facets from the operation that returns the aggregate's list.
func (a *aggregate) setList(op *operation) {
	a.HasList = true
	a.Filters = op.filters()
	for _, param := range op.Parameters {
		if param.Name == "facets" {
			a.Facets = param.Choices()
		}
	}

	isInteger := func(name string) bool {
		return slices.ContainsFunc(a.Filters, func(f filter) bool {
			return f.Name == name && f.valueSchema().Type == "integer"
		})
	}
	a.Facets = slices.DeleteFunc(slices.Clone(a.Facets), isInteger)
}
