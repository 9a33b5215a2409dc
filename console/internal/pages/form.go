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
	// Kind is text, area, number, yes, choice, json, group or list.
	Kind     string
	Value    string
	Required bool
	Choices  []string
	Pattern  string
	Min, Max string
	Fields   []field
}

// fields returns the form of an object, filled in with a value.
func (c *catalog) fields(s *schema, value any) []field {
	return c.members(s, value, "", 0)
}

// maxFormDepth limits the nesting of forms, because a message can contain itself.
const maxFormDepth = 5

// maxInputLength is the longest maxLength for which a string gets a single-line input instead of a text area.
const maxInputLength = 1000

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

func (c *catalog) field(ref *schema, value any, path string, depth int) field {
	s := c.resolve(ref)
	result := field{Path: path, About: s.Description, Kind: "text", Pattern: s.Pattern, Choices: s.Enum}
	if ref.Description != "" {
		result.About = ref.Description
	}

	switch {
	case s.Type == "object" && len(s.Properties) > 0 && depth < maxFormDepth:
		result.Kind = "group"
		result.Fields = c.members(s, value, path, depth+1)
		return result
	case s.Type == "array" && depth < maxFormDepth:
		items, _ := value.([]any)
		if len(items) == 0 {
			items = []any{nil}
		}

		result.Kind = "list"
		for i, item := range items {
			itemPath := fmt.Sprintf("%s[%d]", path, i)
			itemField := c.field(s.Items, item, itemPath, depth+1)
			itemField.Label = strconv.Itoa(i + 1)
			result.Fields = append(result.Fields, itemField)
		}

		return result
	case s.Type == "object" || s.Type == "array" || s.Type == "": // the user types JSON
		result.Kind = "json"
		if text, ok := value.(userInput); ok {
			result.Value = string(text)
		} else if value != nil {
			b, _ := json.Marshal(value) // the value was decoded from JSON, so it can be encoded
			result.Value = string(b)
		}

		return result
	case len(s.Enum) > 0:
		result.Kind = "choice"
	case s.Type == "boolean":
		result.Kind = "yes"
	case s.Type == "integer", s.Type == "number":
		result.Kind = "number"
		if s.Minimum != nil {
			result.Min = strconv.FormatFloat(*s.Minimum, 'f', -1, 64)
		}
		if s.Maximum != nil {
			result.Max = strconv.FormatFloat(*s.Maximum, 'f', -1, 64)
		}
	case s.MaxLength != nil && *s.MaxLength > maxInputLength:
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
func (c *catalog) readForm(s *schema, form url.Values, path string) any {
	tooDeep := strings.Count(path, ".")+strings.Count(path, "[") >= maxFormDepth
	switch {
	case s.Type == "object" && len(s.Properties) > 0 && !tooDeep:
		out := map[string]any{}
		for name, ref := range s.Properties {
			out[name] = c.readForm(c.resolve(ref), form, memberPath(path, name))
		}

		return out
	case s.Type == "array" && !tooDeep:
		return c.readFormItems(s, form, path)
	}

	if text := strings.TrimSpace(form.Get(path)); text != "" {
		return userInput(text)
	}

	return nil
}

// maxItems is how many items a list in a form can have.
const maxItems = 1000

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
func (c *catalog) toJSON(s *schema, in any, path string) (any, []fieldError) {
	switch in := in.(type) {
	case userInput:
		v, message := s.parse(string(in))
		if message != "" {
			return nil, []fieldError{{Field: path, Message: message}}
		}

		return v, nil
	case map[string]any:
		out := map[string]any{}
		var invalid []fieldError
		for _, name := range c.fieldOrder(s) {
			v, errs := c.toJSON(c.resolve(s.Properties[name]), in[name], memberPath(path, name))
			invalid = append(invalid, errs...)
			if v != nil {
				out[name] = v
			}
		}

		if len(out) > 0 {
			return out, invalid
		}

		return nil, invalid
	case []any:
		var out []any
		var invalid []fieldError
		for i, item := range in {
			v, errs := c.toJSON(c.resolve(s.Items), item, fmt.Sprintf("%s[%d]", path, i))
			invalid = append(invalid, errs...)
			if v != nil {
				out = append(out, v)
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
func (s *schema) parse(text string) (v any, message string) {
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
		if json.Unmarshal([]byte(text), &v) != nil {
			return nil, "must be JSON"
		}

		return v, ""
	}

	return text, ""
}

// parseNumber returns the text as a JSON number. It also accepts forms that JSON forbids, such as .5 and +5.
func parseNumber(text string) (json.Number, bool) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return "", false
	}
	if json.Valid([]byte(text)) { // unchanged, because it may have more digits than f
		return json.Number(text), true
	}

	b, err := json.Marshal(f)
	return json.Number(b), err == nil // NaN and Inf are not JSON
}
