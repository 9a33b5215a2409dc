package pages

import (
	"bytes"
	"encoding/json"
)

// member is a member of a JSON object.
type member struct {
	Name  string
	Value json.RawMessage
}

// membersOf returns the members of a JSON object in their order, which a map would lose. For any other value, isObject
// is false.
func membersOf(value json.RawMessage) (members []member, isObject bool) {
	decoder := json.NewDecoder(bytes.NewReader(value))
	if token, err := decoder.Token(); err != nil || token != json.Delim('{') {
		return nil, false
	}

	for decoder.More() {
		token, err := decoder.Token()
		name, _ := token.(string)
		next := member{Name: name}
		if err != nil || decoder.Decode(&next.Value) != nil {
			return nil, false
		}

		members = append(members, next)
	}

	return members, true
}

// itemsOf returns the items of a JSON array. For any other value, including null, isArray is false.
func itemsOf(value json.RawMessage) (items []json.RawMessage, isArray bool) {
	err := json.Unmarshal(value, &items)
	return items, err == nil && items != nil
}
