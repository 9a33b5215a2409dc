package strictjson

import (
	"errors"
	"strings"
	"testing"
)

func TestDecode(t *testing.T) {
	for text, want := range map[string]string{
		` {"name": "ada"} ` + "\n":       "",
		`{"named": "ada"}`:               "unknown field",
		`{"name": "ada"} {}`:             ErrTrailingData.Error(),
		`{"name": "ada"`:                 "unexpected EOF",
		``:                               "EOF",
		`{"name": "ada", "name": "bea"}`: `duplicate field "name"`,
		`{"name": "ada", "NAME": "bea"}`: `duplicate field "NAME"`,
		`{"name": 1}`:                    "cannot unmarshal number",
	} {
		var into struct{ Name string }
		err := Decode([]byte(text), &into)
		if want == "" && (err != nil || into.Name != "ada") ||
			want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, %+v; want %q", text, err, into, want)
		}
	}

	if err := Decode([]byte(`1 2`), new(int)); !errors.Is(err, ErrTrailingData) {
		t.Error(err)
	}
}

func TestOnlyOutermostKeysIgnoreCase(t *testing.T) {
	for text, want := range map[string]string{
		`{"a": {"b": 1, "B": 2}, "b": "a"}`:    "",
		`["a", "a", "A", {"a": 1, "A": 2}]`:    "",
		`{"a": [{"b/~": 1, "b/~": 2}]}`:        "b/~",
		`{"a": {"b": []}, "c": [1], "A": {}}`:  "A",
		`{"a": {"b": 1, "\u0062": 2}, "c": 1}`: "b",
	} {
		var got string
		err := Decode([]byte(text), new(any))
		if duplicate, ok := errors.AsType[*DuplicateError](err); ok {
			got = duplicate.Key
		}
		if got != want || (err == nil) != (want == "") {
			t.Errorf("%s: got %v; want the duplicate key %q", text, err, want)
		}
	}
}
