package documents

import (
	"bytes"
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"html/template"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// docsHTML is the template of the page /docs.
//
//go:embed docs.html
var docsHTML string

// renderPage renders the document for people, as one page that loads nothing else.
func (b *builder) renderPage() ([]byte, error) {
	tmpl, err := template.New("docs").Funcs(template.FuncMap{
		"prose":      markdownToHTML,
		"type":       b.typeOf,
		"anchor":     anchor,
		"curl":       b.curl,
		"statuses":   statusesOf,
		"properties": b.properties,
	}).Parse(docsHTML)
	if err != nil {
		return nil, fmt.Errorf("page of the documentation: %w", err)
	}

	groups := map[string][]*huma.Operation{}
	var tags []string
	for _, op := range b.operations {
		if tag := op.Tags[0]; !slices.Contains(tags, tag) {
			tags = append(tags, tag)
		}

		groups[op.Tags[0]] = append(groups[op.Tags[0]], op)
	}

	var out bytes.Buffer
	err = tmpl.Execute(&out, map[string]any{
		"Info": b.openapi.Info, "Tags": tags, "Groups": groups, "Problems": b.problemKinds,
		"Schemas": slices.Sorted(maps.Keys(b.registry.Map())), "Registry": b.registry.Map(),
	})
	return out.Bytes(), err
}

// markdownToHTML turns the Markdown of descriptions into HTML. Descriptions use only paragraphs and `code`.
func markdownToHTML(s string) template.HTML {
	var b strings.Builder
	for para := range strings.SplitSeq(s, "\n\n") {
		if strings.TrimSpace(para) == "" {
			continue
		}

		b.WriteString("<p>")
		for i, part := range strings.Split(para, "`") {
			if i%2 == 1 { // between two backticks
				b.WriteString("<code>" + template.HTMLEscapeString(part) + "</code>")
			} else {
				b.WriteString(template.HTMLEscapeString(part))
			}
		}

		b.WriteString("</p>")
	}

	return template.HTML(b.String())
}

// anchor returns the HTML ID of an operation's section.
func anchor(op *huma.Operation) string { return op.OperationID }

// typeOf describes a schema in a few words, with links to named schemas.
func (b *builder) typeOf(schema *huma.Schema) template.HTML {
	switch {
	case schema == nil:
		return ""
	case schema.Ref != "":
		name := template.HTMLEscapeString(strings.TrimPrefix(schema.Ref, SchemaPrefix))
		return template.HTML(`<a href="#schema-` + name + `">` + name + `</a>`)
	case schema.Type == huma.TypeArray:
		length := template.HTMLEscapeString(formatBounds(schema.MinItems, schema.MaxItems))
		return "list of " + b.typeOf(schema.Items) + template.HTML(length)
	case len(schema.AnyOf) > 0:
		return b.joinTypes(schema.AnyOf, " or ")
	case len(schema.AllOf) > 0:
		return b.joinTypes(schema.AllOf, " and ")
	}

	text := cmp.Or(schema.Type, "any")
	if schema.Format != "" {
		text += ", " + schema.Format
	}

	if len(schema.Enum) > 0 {
		// "[a b]" becomes "a | b".
		text = strings.Trim(strings.ReplaceAll(fmt.Sprintf("%v", schema.Enum), " ", " | "), "[]")
	}

	if schema.Minimum != nil || schema.Maximum != nil {
		text += formatBounds(schema.Minimum, schema.Maximum)
	}

	text += formatBounds(schema.MinLength, schema.MaxLength)
	if schema.Default != nil {
		text += fmt.Sprintf("; default %v", schema.Default)
	}
	if schema.Nullable {
		text += " or null"
	}

	return template.HTML(template.HTMLEscapeString(text))
}

func (b *builder) joinTypes(parts []*huma.Schema, separator template.HTML) template.HTML {
	var out template.HTML
	for i, s := range parts {
		if i > 0 {
			out += separator
		}

		out += b.typeOf(s)
	}

	return out
}

// formatBounds describes a range, such as " (1 to 64)". A nil bound means that there is no limit on that side.
func formatBounds[N int | float64](low, high *N) string {
	switch {
	case low != nil && high != nil:
		return fmt.Sprintf(" (%s to %s)", formatNumber(*low), formatNumber(*high))
	case low != nil:
		return fmt.Sprintf(" (at least %s)", formatNumber(*low))
	case high != nil:
		return fmt.Sprintf(" (at most %s)", formatNumber(*high))
	}

	return ""
}

func formatNumber[N int | float64](n N) string { return strconv.FormatFloat(float64(n), 'f', -1, 64) }

// property is a property of an object, as the template shows it.
type property struct {
	Name     string
	Required bool
	Schema   *huma.Schema
}

// properties returns the properties of a schema, sorted by name.
func (b *builder) properties(s *huma.Schema) []property {
	out := make([]property, 0, len(s.Properties))
	for name, p := range s.Properties {
		out = append(out, property{Name: name, Required: slices.Contains(s.Required, name), Schema: p})
	}

	slices.SortFunc(out, func(a, b property) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// status is one possible response of an operation, as the template shows it.
type status struct {
	Code     string
	Response *huma.Response
	Media    string
	Schema   *huma.Schema
}

// statusesOf returns the responses of an operation, sorted by status code.
func statusesOf(op *huma.Operation) []status {
	var out []status
	for code, response := range op.Responses {
		entry := status{Code: code, Response: response}
		for media, content := range response.Content {
			if media != api.EventsContentType && media != api.CSVContentType { // They have the same data.
				entry.Media, entry.Schema = media, content.Schema
			}
		}

		out = append(out, entry)
	}

	slices.SortFunc(out, func(a, b status) int { return strings.Compare(a.Code, b.Code) })
	return out
}

// curl returns a command line to try the operation with.
func (b *builder) curl(op *huma.Operation) string {
	path := strings.NewReplacer("{id}", "ID", "{commandId}", "COMMAND_ID").Replace(op.Path)
	needsToken := len(op.Security) > 0 && len(op.Security[0]) > 0 // see addQuery
	if needsToken {
		path += ` -H "Authorization: Bearer $access"`
	}

	if op.RequestBody == nil {
		if op.Method != http.MethodGet {
			return "curl -X " + op.Method + " " + ExampleHost + path
		}

		return "curl " + ExampleHost + path
	}

	withoutMethod := path
	if op.Method != http.MethodPost { // with a body, curl sends POST by default
		path += " -X " + op.Method
	}

	for media, content := range op.RequestBody.Content {
		if content.Example != nil {
			body, _ := json.Marshal(content.Example) // cannot fail: the example was already encoded for the document
			return "curl " + ExampleHost + path + " --json '" + string(body) + "'"
		}

		if media != "application/json" {
			return "curl " + ExampleHost + path + " -H 'Content-Type: " + media + "' --data-binary @commands.ndjson"
		}

		body, err := json.Marshal(b.exampleValue(content.Schema))
		if err != nil || string(body) == "{}" || string(body) == "null" {
			return "curl -X " + op.Method + " " + ExampleHost + withoutMethod
		}

		return "curl " + ExampleHost + path + " --json '" + string(body) + "'"
	}

	return ""
}

// exampleValue returns an example of a whole body with the given schema.
func (b *builder) exampleValue(schema *huma.Schema) any {
	return b.example(schema, "" /* name */, 0 /* depth */)
}

// example returns the schema's own example, or else invents a value that fits the schema. name is the property that
// the value is for. depth limits the recursion, because a schema can contain itself.
func (b *builder) example(schema *huma.Schema, name string, depth int) any {
	const maxDepth = 5
	if schema != nil && schema.Ref != "" {
		schema = b.registry.SchemaFromRef(schema.Ref)
	}

	switch {
	case schema == nil || depth > maxDepth:
		return nil
	case len(schema.Examples) > 0:
		return schema.Examples[0]
	case len(schema.Enum) > 0:
		return schema.Enum[0]
	case len(schema.AnyOf) > 0:
		return b.example(schema.AnyOf[0], name, depth)
	case len(schema.OneOf) > 0:
		base := *schema
		base.OneOf = nil
		return b.example(&huma.Schema{AllOf: []*huma.Schema{&base, schema.OneOf[0]}}, name, depth)
	case len(schema.AllOf) > 0:
		out := map[string]any{}
		for _, part := range schema.AllOf {
			if fields, ok := b.example(part, name, depth).(map[string]any); ok {
				maps.Copy(out, fields)
			}
		}

		return out
	case schema.Type == huma.TypeArray:
		return []any{b.example(schema.Items, name, depth+1)}
	case schema.Type == huma.TypeObject:
		out := map[string]any{}
		for _, p := range b.properties(schema) {
			if p.Name != "price" && p.Name != "author" { // an invented price would contradict the order's total
				out[p.Name] = b.example(p.Schema, p.Name, depth+1)
			}
		}

		return out
	case schema.Type == huma.TypeInteger:
		return 1
	case schema.Type == huma.TypeNumber:
		return 0.5
	case schema.Type == huma.TypeBoolean:
		return true
	case schema.Format == "date-time":
		return "2026-01-31T12:00:00Z"
	}

	return exampleText(name)
}

// exampleText returns a plausible string for the property with the given name.
func exampleText(name string) string {
	switch name {
	case "amount":
		return "11.77"
	case "currency":
		return "USD"
	case "customer", "order":
		return name + "-1"
	}

	return "some " + name
}

// ExampleHost is the placeholder for the server's address in the examples. ServePage replaces it.
const ExampleHost = "localhost:8080"
