package pages

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// field is a part of a form: an input, or a group of fields.
type field struct {
	// Path is the field's place in the body, such as lines[0].sku. It is also the name of the input.
	Path, Label, About string
	// Kind selects the control: "text", "area" (a text area), "number", "yes" (yes or no), "choice", "json", "group"
	// (an object) or "list".
	Kind     string
	Value    string
	Required bool
	Choices  []string
	Pattern  string
	Min, Max string
	Fields   []field // the members of a group, or the items of a list
}

// fields returns the form of an object, filled in with a value.
func (c *catalog) fields(s *schema, value any) []field {
	return c.members(s, value, "", 0)
}

// maxFormDepth limits the nesting of forms, because a message can contain itself.
const maxFormDepth = 5

// maxInputLength is the longest maxLength for which a string gets a single-line input instead of a text area.
const maxInputLength = 1000

// members returns one field for each property of an object. path and depth locate the object in the form.
func (c *catalog) members(s *schema, value any, path string, depth int) []field {
	members, _ := value.(map[string]any)
	var out []field
	for _, name := range c.fieldOrder(s) {
		f := c.field(s.Properties[name], members[name], memberPath(path, name), depth)
		f.Label = name
		f.Required = slices.Contains(s.Required, name)
		out = append(out, f)
	}

	return out
}

// memberPath returns the path of an object's member.
func memberPath(path, name string) string {
	if path == "" {
		return name
	}

	return path + "." + name
}

// fieldOrder returns the fields' names: required ones first, then others that take one line, then lists and groups.
func (c *catalog) fieldOrder(s *schema) []string {
	rank := func(name string) int {
		kind := c.resolve(s.Properties[name]).Type
		switch {
		case kind == "object" || kind == "array":
			return 2
		case slices.Contains(s.Required, name):
			return 0
		}

		return 1
	}
	return slices.SortedFunc(maps.Keys(s.Properties), func(a, b string) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b))
	})
}

// field returns the input or the group of inputs for a schema, filled in with a value.
func (c *catalog) field(ref *schema, value any, path string, depth int) field {
	resolved := c.resolve(ref)
	result := field{
		Path:    path,
		About:   resolved.Description,
		Kind:    "text",
		Pattern: resolved.Pattern,
		Choices: resolved.Enum,
	}
	if ref.Description != "" {
		result.About = ref.Description
	}

	switch {
	case resolved.Type == "object" && len(resolved.Properties) > 0 && depth < maxFormDepth:
		result.Kind = "group"
		result.Fields = c.members(resolved, value, path, depth+1)
		return result
	case resolved.Type == "array" && depth < maxFormDepth:
		items, _ := value.([]any)
		if len(items) == 0 {
			items = []any{nil}
		}

		result.Kind = "list"
		for i, item := range items {
			itemPath := fmt.Sprintf("%s[%d]", path, i)
			itemField := c.field(resolved.Items, item, itemPath, depth+1)
			itemField.Label = strconv.Itoa(i + 1)
			result.Fields = append(result.Fields, itemField)
		}

		return result
	case resolved.Type == "object" || resolved.Type == "array" || resolved.Type == "": // the user types JSON
		result.Kind = "json"
		if text, ok := value.(userInput); ok {
			result.Value = string(text)
		} else if value != nil {
			b, _ := json.Marshal(value) // the value was decoded from JSON, so it can be encoded
			result.Value = string(b)
		}

		return result
	case len(resolved.Enum) > 0:
		result.Kind = "choice"
	case resolved.Type == "boolean":
		result.Kind = "yes"
	case resolved.Type == "integer", resolved.Type == "number":
		result.Kind = "number"
		if resolved.Minimum != nil {
			result.Min = strconv.FormatFloat(*resolved.Minimum, 'f', -1, 64)
		}
		if resolved.Maximum != nil {
			result.Max = strconv.FormatFloat(*resolved.Maximum, 'f', -1, 64)
		}
	case resolved.MaxLength != nil && *resolved.MaxLength > maxInputLength:
		result.Kind = "area"
	}

	if value != nil {
		result.Value = fmt.Sprint(value)
	}

	return result
}

// userInput is the text that the user typed into a field. It may be invalid.
type userInput string

// readForm returns the form's inputs in the shape of a message, with nil for empty fields. If the user pressed the
// "more" button of a list, that list gets one more item.
func (c *catalog) readForm(valueSchema *schema, form url.Values, path string) any {
	tooDeep := strings.Count(path, ".")+strings.Count(path, "[") >= maxFormDepth
	switch {
	case valueSchema.Type == "object" && len(valueSchema.Properties) > 0 && !tooDeep:
		out := map[string]any{}
		for name, ref := range valueSchema.Properties {
			out[name] = c.readForm(c.resolve(ref), form, memberPath(path, name))
		}

		return out
	case valueSchema.Type == "array" && !tooDeep:
		return c.readFormItems(valueSchema, form, path)
	}

	if text := strings.TrimSpace(form.Get(path)); text != "" {
		return userInput(text)
	}

	return nil
}

// maxItems is how many items a list in a form can have.
const maxItems = 1000

// readFormItems is readForm for a list. It stops at the first index for which the form has no input.
func (c *catalog) readFormItems(s *schema, form url.Values, path string) (out []any) {
	for i := range maxItems {
		itemPath := fmt.Sprintf("%s[%d]", path, i)
		if !hasPrefix(form, itemPath) {
			break
		}

		out = append(out, c.readForm(c.resolve(s.Items), form, itemPath))
	}

	if form.Get("more") == path {
		out = append(out, nil)
	}

	return out
}

// hasPrefix reports whether the name of any input starts with path.
func hasPrefix(form url.Values, path string) bool {
	for name := range form {
		if strings.HasPrefix(name, path) {
			return true
		}
	}

	return false
}

// toJSON converts the result of readForm to JSON values. It leaves out empty fields, and returns nil if all fields are
// empty.
func (c *catalog) toJSON(valueSchema *schema, input any, path string) (any, []fieldError) {
	switch input := input.(type) {
	case userInput:
		value, message := valueSchema.parse(string(input))
		if message != "" {
			return nil, []fieldError{{Field: path, Message: message}}
		}

		return value, nil
	case map[string]any:
		out := map[string]any{}
		var invalid []fieldError
		for _, name := range c.fieldOrder(valueSchema) {
			value, errs := c.toJSON(c.resolve(valueSchema.Properties[name]), input[name], memberPath(path, name))
			invalid = append(invalid, errs...)
			if value != nil {
				out[name] = value
			}
		}

		if len(out) > 0 {
			return out, invalid
		}

		return nil, invalid
	case []any:
		var out []any
		var invalid []fieldError
		for i, item := range input {
			value, errs := c.toJSON(c.resolve(valueSchema.Items), item, fmt.Sprintf("%s[%d]", path, i))
			invalid = append(invalid, errs...)
			if value != nil {
				out = append(out, value)
			}
		}

		if len(out) > 0 {
			return out, invalid
		}

		return nil, invalid
	}

	return nil, nil
}

// parse converts the text of a field, or returns an error message for the user.
func (s *schema) parse(text string) (value any, message string) {
	switch s.Type {
	case "integer", "number":
		n, ok := parseNumber(text)
		if !ok {
			return nil, "must be a number"
		}

		return n, ""
	case "boolean":
		return text == "true", ""
	case "object", "array", "":
		if json.Unmarshal([]byte(text), &value) != nil {
			return nil, "must be JSON"
		}

		return value, ""
	}

	return text, ""
}

// parseNumber returns the text as a JSON number. It also accepts forms that JSON forbids, such as .5 and +5.
func parseNumber(text string) (json.Number, bool) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return "", false
	}
	if json.Valid([]byte(text)) { // keep the text, because a float64 may lose digits
		return json.Number(text), true
	}

	b, err := json.Marshal(f)
	return json.Number(b), err == nil // NaN and Inf are not JSON
}
