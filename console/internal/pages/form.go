package pages

import (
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
	// Path is its place in the body, such as lines[0].sku, and the input's name.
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

// deepest limits the depth of forms, for messages that contain themselves.
const deepest = 5

func (c *catalog) members(s *schema, value any, path string, depth int) []field {
	members, _ := value.(map[string]any)
	var out []field
	for _, name := range c.order(s) {
		f := c.field(s.Properties[name], members[name], member(path, name), depth)
		f.Label = name
		f.Required = slices.Contains(s.Required, name)
		out = append(out, f)
	}

	return out
}

// member returns the path of an object's member.
func member(path, name string) string {
	if path == "" {
		return name
	}

	return path + "." + name
}

// order returns the fields' names: required ones first, then others that take one line, then lists and groups.
func (c *catalog) order(s *schema) []string {
	rank := func(name string) string {
		kind := c.resolve(s.Properties[name]).Type
		switch {
		case kind == "object" || kind == "array":
			return "2"
		case slices.Contains(s.Required, name):
			return "0"
		}

		return "1"
	}
	return slices.SortedFunc(maps.Keys(s.Properties), func(a, b string) int {
		return strings.Compare(rank(a)+a, rank(b)+b)
	})
}

func (c *catalog) field(ref *schema, value any, path string, depth int) field {
	s := c.resolve(ref)
	f := field{Path: path, About: s.Description, Kind: "text", Pattern: s.Pattern, Choices: s.Enum}
	if ref.Description != "" {
		f.About = ref.Description
	}

	switch {
	case s.Type == "object" && len(s.Properties) > 0 && depth < deepest:
		f.Kind = "group"
		f.Fields = c.members(s, value, path, depth+1)
		return f
	case s.Type == "array" && depth < deepest:
		items, _ := value.([]any)
		if len(items) == 0 {
			items = []any{nil}
		}

		f.Kind = "list"
		for i, item := range items {
			at := fmt.Sprintf("%s[%d]", path, i)
			one := c.field(s.Items, item, at, depth+1)
			one.Label = strconv.Itoa(i + 1)
			f.Fields = append(f.Fields, one)
		}

		return f
	case s.Type == "object" || s.Type == "array" || s.Type == "": // the user types JSON
		f.Kind = "json"
		if text, ok := value.(typed); ok {
			f.Value = string(text)
		} else if value != nil {
			b, _ := json.Marshal(value) // it was JSON
			f.Value = string(b)
		}

		return f
	case len(s.Enum) > 0:
		f.Kind = "choice"
	case s.Type == "boolean":
		f.Kind = "yes"
	case s.Type == "integer", s.Type == "number":
		f.Kind = "number"
		if s.Minimum != nil {
			f.Min = strconv.FormatFloat(*s.Minimum, 'f', -1, 64)
		}
		if s.Maximum != nil {
			f.Max = strconv.FormatFloat(*s.Maximum, 'f', -1, 64)
		}
	case s.MaxLength != nil && *s.MaxLength > 1000:
		f.Kind = "area"
	}

	if value != nil {
		f.Value = fmt.Sprint(value)
	}

	return f
}

// typed is what the user typed into a field. It may not be valid.
type typed string

// filled returns the form's text in the shape of a message, with nil for empty fields. The list that the button "more"
// names gets one more item.
func (c *catalog) filled(s *schema, form url.Values, path string) any {
	deep := strings.Count(path, ".")+strings.Count(path, "[") >= deepest
	switch {
	case s.Type == "object" && len(s.Properties) > 0 && !deep:
		out := map[string]any{}
		for name, ref := range s.Properties {
			out[name] = c.filled(c.resolve(ref), form, member(path, name))
		}

		return out
	case s.Type == "array" && !deep:
		return c.filledItems(s, form, path)
	}

	if text := strings.TrimSpace(form.Get(path)); text != "" {
		return typed(text)
	}

	return nil
}

// maxItems is how many items a list in a form can have.
const maxItems = 1000

func (c *catalog) filledItems(s *schema, form url.Values, path string) (out []any) {
	for i := range maxItems {
		at := fmt.Sprintf("%s[%d]", path, i)
		if !hasPrefix(form, at) {
			break
		}

		out = append(out, c.filled(c.resolve(s.Items), form, at))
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

// value converts what was typed to JSON values. It leaves out empty fields, and returns nil if all are empty.
func (c *catalog) value(s *schema, in any, path string) (any, []fieldError) {
	switch in := in.(type) {
	case typed:
		v, wrong := s.parse(string(in))
		if wrong != "" {
			return nil, []fieldError{{path, wrong}}
		}

		return v, nil
	case map[string]any:
		out, wrong := map[string]any{}, []fieldError(nil)
		for _, name := range c.order(s) {
			v, errs := c.value(c.resolve(s.Properties[name]), in[name], member(path, name))
			wrong = append(wrong, errs...)
			if v != nil {
				out[name] = v
			}
		}

		if len(out) > 0 {
			return out, wrong
		}

		return nil, wrong
	case []any:
		var out []any
		var wrong []fieldError
		for i, item := range in {
			v, errs := c.value(c.resolve(s.Items), item, fmt.Sprintf("%s[%d]", path, i))
			wrong = append(wrong, errs...)
			if v != nil {
				out = append(out, v)
			}
		}

		if len(out) > 0 {
			return out, wrong
		}

		return nil, wrong
	}

	return nil, nil
}

// parse converts the text of a field, or returns what is wrong with it.
func (s *schema) parse(text string) (v any, wrong string) {
	switch s.Type {
	case "integer", "number":
		n, ok := number(text)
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

// number returns the text as a JSON number. People also type .5 or +5.
func number(text string) (json.Number, bool) {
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
