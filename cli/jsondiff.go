package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// jsonChange is a difference between two JSON values. Before is nil for an added value, and After is nil for a removed
// value.
type jsonChange struct {
	Path   string `json:"path"`
	Before any    `json:"before"`
	After  any    `json:"after"`
}

// diffJSON returns the differences between two values, with object keys in sorted order. Objects and arrays that exist
// in both values are compared element by element. Any other difference is one change. The result is never nil.
func diffJSON(before, after any) []jsonChange {
	// If the root object is new or removed, list each of its fields as a change.
	if _, isObject := after.(map[string]any); isObject && before == nil {
		before = map[string]any{}
	}
	if _, isObject := before.(map[string]any); isObject && after == nil {
		after = map[string]any{}
	}

	out := []jsonChange{}
	diffInto(&out, "", before, after)
	return out
}

// diffInto appends the differences between two values to changes. path locates the values, and is "" for the root.
func diffInto(changes *[]jsonChange, path string, before, after any) {
	if reflect.DeepEqual(before, after) {
		return
	}

	switch oldValue := before.(type) {
	case map[string]any:
		if newValue, ok := after.(map[string]any); ok {
			keys := maps.Clone(oldValue)
			maps.Copy(keys, newValue)
			for _, key := range slices.Sorted(maps.Keys(keys)) {
				keyPath := key
				if path != "" {
					keyPath = path + "." + key
				}

				diffInto(changes, keyPath, oldValue[key], newValue[key])
			}

			return
		}
	case []any:
		if newValue, ok := after.([]any); ok {
			for i := range max(len(newValue), len(oldValue)) {
				diffInto(changes, fmt.Sprintf("%s[%d]", path, i), elementOrNil(oldValue, i), elementOrNil(newValue, i))
			}

			return
		}
	}

	*changes = append(*changes, jsonChange{path, before, after})
}

// jsonText returns a JSON value on one line, and "-" for nil.
func jsonText(v any) string {
	if v == nil {
		return "-"
	}

	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprint(v)
	}

	return string(b)
}

func elementOrNil(array []any, i int) any {
	if i < len(array) {
		return array[i]
	}

	return nil
}
