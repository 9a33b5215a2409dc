package codec_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

func TestErrorsWithoutValuesNameTheFieldAndTheRule(t *testing.T) {
	const secret = "5551234"
	for name, c := range map[string]struct {
		fields, body string
		want         event.FieldError
		// isQuoted is true if the error with values contains the secret.
		isQuoted bool
	}{
		"a standard rule": {
			`int64 seconds = 1 [(buf.validate.field).int64.lte = 86400];`, `{"seconds": 5551234}`,
			event.FieldError{Field: "seconds", Message: "must be at most 86400"},
			false,
		},
		"a text as a key": {
			`map<string, int32> m = 1 [(buf.validate.field).map.values.int32.gt = 0];`, `{"m": {"5551234": 0}}`,
			event.FieldError{Field: "m[…]", Message: "must be greater than 0"},
			true,
		},
		"a number as a key": {
			`map<int64, int32> m = 1 [(buf.validate.field).map.values.int32.gt = 0];`, `{"m": {"5551234": 0}}`,
			event.FieldError{Field: "m[…]", Message: "must be greater than 0"},
			true,
		},
		"an element of a list": {
			`repeated string s = 1 [(buf.validate.field).repeated.items.string.max_len = 2];`, `{"s": ["5551234"]}`,
			event.FieldError{Field: "s[0]", Message: "must be at most 2 characters"},
			false,
		},
		"a fixed message": {
			`string s = 1 [(buf.validate.field).cel = {id: "r", message: "is taken", expression: "this == ''"}];`,
			`{"s": "5551234"}`,
			event.FieldError{Field: "s", Message: "is taken"},
			false,
		},
		"a message in the expression": {
			`string s = 1 [(buf.validate.field).cel = {id: "r", expression: "this == '' ? '' : 'is taken'"}];`,
			`{"s": "5551234"}`,
			event.FieldError{Field: "s", Message: "is taken"},
			false,
		},
		"a computed message of a field": {
			`string s = 1 [(buf.validate.field).cel = {id: "free", expression: "this + ' is taken'"}];`,
			`{"s": "5551234"}`,
			event.FieldError{Field: "s", Message: "breaks the rule free"},
			true,
		},
		"a computed message of an element": {
			`repeated string s = 1 [(buf.validate.field).repeated.items.cel = {id: "free", expression: "this"}];`,
			`{"s": ["5551234"]}`,
			event.FieldError{Field: "s[0]", Message: "breaks the rule free"},
			true,
		},
		"a computed message of the command": {
			`option (buf.validate.message).cel = {id: "free", expression: "this.s + ' is taken'"}; string s = 1;`,
			`{"s": "5551234"}`,
			event.FieldError{Message: "breaks the rule free"},
			true,
		},
		"a rule that fails": {
			`string s = 1 [(buf.validate.field).cel = {id: "known", expression: "{'a': true}[this]"}];`,
			`{"s": "5551234"}`,
			event.FieldError{Message: "the rules cannot be applied: error evaluating known"},
			true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			command := compileCommand(t, "message Command {"+c.fields+"}")
			require.NoError(t, codec.Unmarshal(codec.ContentTypeJSON, []byte(c.body), command))

			assert.Equal(t, []event.FieldError{c.want}, codec.ValidateWith(command, codec.WithoutValues))
			if c.isQuoted {
				assert.Contains(t, fmt.Sprint(codec.Validate(command)), secret)
			}
		})
	}
}

func TestAnErrorOfJSONNamesItsField(t *testing.T) {
	command := compileCommand(t, `message Command { Line first = 1; repeated Line lines = 2; map<string, Line> m = 3; }
		message Line { int32 unit_count = 1; string name = 2; }`)
	for body, want := range map[string]string{
		`{"first": "text"}`:                  "in first: ",
		`{"lines": {}}`:                      "in lines: ",
		`{"lines": [{}, 7]}`:                 "in lines[1]: ",
		`{"lines": [{"misspelt": 1}]}`:       "in lines[0]: ",
		`{"m": {"Ada": {"unitCount": "x"}}}`: "in m[…].unitCount: ",
		"\n {\"first\":\n{\"name\": \"äöü\", \"unit_count\": []}}": "in first.unitCount: ",
		`{"misspelt": 1}`: "Command: (line 1:2)",
	} {
		assert.ErrorContains(t, codec.Unmarshal(codec.ContentTypeJSON, []byte(body), command), want, body)
	}
}
