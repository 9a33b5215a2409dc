package pages

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
)

// withZeros adds the fields that the API omits because their value is 0, false or the first value of an enum. Without
// them, a counter that falls to 0 would seem to have been removed.
func (c *catalog) withZeros(ref *schema, value json.RawMessage) json.RawMessage {
	resolved := c.resolve(ref)
	for _, part := range resolved.AllOf {
		value = c.withZeros(part, value)
	}

	if items, isArray := itemsOf(value); isArray {
		for i := range items {
			items[i] = c.withZeros(resolved.Items, items[i])
		}

		encoded, _ := json.Marshal(items) // cannot fail, because the items are valid JSON
		return encoded
	}

	members, isObject := membersOf(value)
	if !isObject {
		return value
	}

	missing := maps.Clone(resolved.Properties)
	for i, m := range members {
		delete(missing, m.Name)
		if field := cmp.Or(resolved.Properties[m.Name], resolved.AdditionalProperties); field != nil {
			members[i].Value = c.withZeros(field, m.Value)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(missing)) {
		if zero := c.resolve(missing[name]).ZeroValue; zero != nil {
			members = append(members, member{Name: name, Value: zero})
		}
	}

	return objectOf(members)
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
