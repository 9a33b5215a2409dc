package pages

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOmittedZerosAreAdded(t *testing.T) {
	var known catalog
	require.NoError(t, json.Unmarshal([]byte(`{
		"bike.StateAt": {"properties": {"state": {"allOf": [{"$ref": "#/Bike"}, {"properties": {"id": {}}}]}}},
		"Part": {"properties": {"worn": {"x-zero-value": false}}},
		"Bike": {"properties": {"rides": {"x-zero-value": 0}, "optional": {"type": "integer"},
			"lock": {"$ref": "#/Part"}, "parts": {"items": {"$ref": "#/Part"}},
			"spares": {"additionalProperties": {"$ref": "#/Part"}}}}}`), &known.schemas))
	bike := &aggregate{Name: "bike", catalog: &known}

	for state, want := range map[string]string{
		``:                      ``,
		`null`:                  `null`,
		`{"id":"b"}`:            `{"id":"b","rides":0}`,
		`{"rides":3,"lock":{}}`: `{"rides":3,"lock":{"worn":false}}`,
		`{"parts":[{}]}`:        `{"parts":[{"worn":false}],"rides":0}`,
		`{"spares":{"a":{}}}`:   `{"spares":{"a":{"worn":false}},"rides":0}`,
	} {
		assert.Equal(t, want, string(bike.stateWithZeros(json.RawMessage(state))), state)
	}
}
