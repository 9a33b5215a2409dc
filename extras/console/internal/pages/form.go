package pages

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// field is a part of a form: an input, or a group of fields.
type field struct {
	// Name is the name of the input. See inputName.
	Name, Label, About string
	// Kind selects the control: "text", "area" (a text area), "number", "time", "yes" (yes or no), "choice", "json",
	// "group" (an object) or "list".
	Kind  string
	Value string
	// Example is shown in an empty input, but is never sent.
	Example  string
	Required bool
	Choices  []string
	Min, Max string
	Fields   []field // the members of a group, or the items of a list
}

// fields returns the form of a command, filled in with a result of readForm.
func (c *catalog) fields(cmd *command, value any) []field {
	var example any
	decoder := json.NewDecoder(bytes.NewReader(cmd.Example))
	decoder.UseNumber()
	_ = decoder.Decode(&example) // without an example, there are no placeholders
	return c.members(cmd.Schema, fieldValue{typed: value, example: example}, "", 0)
}

// fieldValue contains the part of the user's input, and of the command's example, that belongs to a field.
type fieldValue struct{ typed, example any }

func (v fieldValue) member(name string) fieldValue {
	typed, _ := v.typed.(map[string]any)
	example, _ := v.example.(map[string]any)
	return fieldValue{typed: typed[name], example: example[name]}
}

// items returns the items of a list, and one empty item if there are none. They all get the first item of the example.
func (v fieldValue) items() []fieldValue {
	var example any
	if examples, _ := v.example.([]any); len(examples) > 0 {
		example = examples[0]
	}

	typed, _ := v.typed.([]any)
	if len(typed) == 0 {
		return []fieldValue{{example: example}}
	}

	items := make([]fieldValue, len(typed))
	for i, item := range typed {
		items[i] = fieldValue{typed: item, example: example}
	}

	return items
}

// exampleText returns the example as the user would type it.
func (v fieldValue) exampleText() string {
	switch example := v.example.(type) {
	case nil:
		return ""
	case string:
		return example
	}

	text, _ := json.Marshal(v.example) // it was decoded from JSON
	return string(text)
}

// inputName returns the name of a field's input. That is the field's path in the body, such as lines[0].sku, unless the
// form needs that name for itself.
func inputName(path string) string {
	if slices.Contains(sendInputs, path) {
		return "." + path
	}

	return path
}

// maxFormDepth limits the nesting of forms, because a message can contain itself.
const maxFormDepth = 5

// maxInputLength is the longest maxLength for which a string gets a single-line input instead of a text area.
const maxInputLength = 1000

// members returns one field for each property of an object. path and depth locate the object in the form.
func (c *catalog) members(s *schema, value fieldValue, path string, depth int) []field {
	var out []field
	for _, name := range c.fieldOrder(s) {
		f := c.field(s.Properties[name], value.member(name), memberPath(path, name), depth)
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
func (c *catalog) field(ref *schema, value fieldValue, path string, depth int) field {
	resolved := c.resolve(ref)
	result := field{
		Name:    inputName(path),
		About:   resolved.Description,
		Kind:    "text",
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
		result.Kind = "list"
		for i, item := range value.items() {
			itemPath := fmt.Sprintf("%s[%d]", path, i)
			itemField := c.field(resolved.Items, item, itemPath, depth+1)
			itemField.Label = strconv.Itoa(i + 1)
			result.Fields = append(result.Fields, itemField)
		}

		return result
	case resolved.Type == "object" || resolved.Type == "array" || resolved.Type == "": // the user types JSON
		result.Kind = "json"
	case resolved.Format == "date-time":
		result.Kind = "time"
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

	text, _ := value.typed.(userInput)
	result.Value = string(text)
	result.Example = value.exampleText()
	return result
}
