package pages

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// withZeros adds the fields that the API omits because their value is 0, false or the first value of an enum. Without
// them, a counter that falls to 0 would seem to have been removed.
func (c *catalog) withZeros(ref *schema, value json.RawMessage) json.RawMessage {
	if !gjson.ValidBytes(value) {
		return value
	}

	return c.appendWithZeros(make([]byte, 0, len(value)), ref, gjson.ParseBytes(value))
}

func (c *catalog) appendWithZeros(out []byte, ref *schema, value gjson.Result) []byte {
	if value.Type != gjson.JSON || ref == nil {
		return append(out, value.Raw...)
	}

	resolved := c.resolve(ref)
	for _, part := range resolved.AllOf {
		value = gjson.ParseBytes(c.appendWithZeros(nil, part, value))
	}

	if value.IsObject() {
		return c.appendObject(out, resolved, value)
	}

	out = append(out, '[')
	value.ForEach(func(_, item gjson.Result) bool {
		out = c.appendWithZeros(appendComma(out), resolved.Items, item)
		return true
	})
	return append(out, ']')
}

func (c *catalog) appendObject(out []byte, object *schema, value gjson.Result) []byte {
	const usualFields = 16 // so that the names need no allocation
	present := make([]string, 0, usualFields)
	out = append(out, '{')
	value.ForEach(func(name, member gjson.Result) bool {
		field, isDeclared := object.Properties[name.Str]
		if isDeclared {
			present = append(present, name.Str)
		} else {
			field = object.AdditionalProperties
		}

		out = append(append(appendComma(out), name.Raw...), ':')
		out = c.appendWithZeros(out, field, member)
		return true
	})

	zeros := make([]member, 0, usualFields)
	for name, field := range object.Properties {
		if zero := c.resolve(field).ZeroValue; zero != nil && !slices.Contains(present, name) {
			zeros = append(zeros, member{Name: name, Value: zero})
		}
	}

	slices.SortFunc(zeros, func(a, b member) int { return strings.Compare(a.Name, b.Name) })
	for _, zero := range zeros {
		out = append(gjson.AppendJSONString(appendComma(out), zero.Name), ':')
		out = append(out, zero.Value...)
	}

	return append(out, '}')
}

// appendComma appends a comma, unless an object or an array has just begun.
func appendComma(out []byte) []byte {
	if last := out[len(out)-1]; last == '{' || last == '[' {
		return out
	}

	return append(out, ',')
}

// eventWithZeros is withZeros for the data of an event. name is the full name of its protobuf message.
func (c *catalog) eventWithZeros(name string, data json.RawMessage) json.RawMessage {
	return c.withZeros(c.schemas[name+".out"], data)
}

// stateWithZeros is withZeros for a state of the aggregate, or an item of its list.
func (a *aggregate) stateWithZeros(state json.RawMessage) json.RawMessage {
	response := a.catalog.resolve(a.catalog.schemas[a.Name+".StateAt"])
	return a.catalog.withZeros(response.Properties["state"], state)
}

// statusOf returns the field "status" of a state, or "" if the aggregate has none.
func (a *aggregate) statusOf(state json.RawMessage) string {
	status := gjson.GetBytes(state, "status")
	if !status.Exists() && len(state) > 0 {
		status = gjson.GetBytes(a.stateWithZeros(json.RawMessage("{}")), "status")
	}

	return status.Str
}
