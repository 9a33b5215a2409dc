package pages

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// userInput is the text that the user typed into a field. It may be invalid.
type userInput string

// readForm returns the form's inputs in the shape of a message, with nil for empty fields. If the user pressed the
// button "more" of a list, that list gets one more item. The button "less" removes its item.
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

	if text := strings.TrimSpace(form.Get(inputName(path))); text != "" {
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

		if form.Get("less") != itemPath {
			out = append(out, c.readForm(c.resolve(s.Items), form, itemPath))
		}
	}

	if form.Get("more") == inputName(path) {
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

// withoutEmptyItems removes the empty items from the lists in a result of readForm. The form that is shown with the
// API's errors then numbers its items as the API does. It returns nil if all fields are empty.
func withoutEmptyItems(input any) any {
	switch input := input.(type) {
	case map[string]any:
		members := map[string]any{}
		for name, member := range input {
			if kept := withoutEmptyItems(member); kept != nil {
				members[name] = kept
			}
		}

		if len(members) > 0 {
			return members
		}
	case []any:
		var items []any
		for _, item := range input {
			if kept := withoutEmptyItems(item); kept != nil {
				items = append(items, kept)
			}
		}

		if len(items) > 0 {
			return items
		}
	case userInput:
		return input
	}

	return nil
}

// toJSON converts the result of withoutEmptyItems to JSON values. It reads times in a zone.
func (c *catalog) toJSON(valueSchema *schema, input any, path string, in zone) (any, []event.FieldError) {
	var invalid []event.FieldError
	convert := func(ref *schema, input any, path string) any {
		value, errs := c.toJSON(c.resolve(ref), input, path, in)
		invalid = append(invalid, errs...)
		return value
	}

	switch input := input.(type) {
	case userInput:
		value, message := valueSchema.parse(string(input), in)
		if message != "" {
			return nil, []event.FieldError{{Field: inputName(path), Message: message}}
		}

		return value, nil
	case []any:
		items := make([]any, len(input))
		for i, item := range input {
			items[i] = convert(valueSchema.Items, item, fmt.Sprintf("%s[%d]", path, i))
		}

		return items, invalid
	}

	members := map[string]any{}
	typed, _ := input.(map[string]any)
	for name, member := range typed {
		members[name] = convert(valueSchema.Properties[name], member, memberPath(path, name))
	}

	return members, invalid
}

// toInputs is the inverse of toJSON. It omits the members that the schema does not have.
func (c *catalog) toInputs(valueSchema *schema, value any, in zone) any {
	switch value := value.(type) {
	case nil:
		return nil
	case map[string]any:
		members := map[string]any{}
		for name, ref := range valueSchema.Properties {
			members[name] = c.toInputs(c.resolve(ref), value[name], in)
		}

		return members
	case []any:
		items := make([]any, len(value))
		for i, item := range value {
			items[i] = c.toInputs(c.resolve(valueSchema.Items), item, in)
		}

		return items
	case float64:
		return userInput(strconv.FormatFloat(value, 'f', -1, 64))
	case string:
		if t, err := time.Parse(time.RFC3339, value); err == nil && valueSchema.Format == "date-time" {
			return userInput(in.format(t, pickerLayout))
		}
	}

	return userInput(fmt.Sprint(value))
}

// parse converts the text of a field, or returns an error message for the user.
func (s *schema) parse(text string, in zone) (value any, message string) {
	if s.Format == "date-time" {
		t, err := in.start(text)
		if err != nil {
			return nil, notATime
		}

		return t.Format(time.RFC3339Nano), ""
	}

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
		if !json.Valid([]byte(text)) {
			return nil, "must be JSON"
		}

		return json.RawMessage(text), ""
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
