package strictjson

import (
	"encoding/json"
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

func TestOnlyKeysOfStructsIgnoreCase(t *testing.T) {
	for text, want := range map[string]string{
		`{"a": {"b": 1, "B": 2}, "b": "a"}`:           "",
		`{"a": ["a", "a", "A", {"a": 1, "A": 2}]}`:    "",
		`{"a": [{"b/~": 1, "b/~": 2}]}`:               "b/~",
		`{"a": {"b": []}, "c": [1], "A": {}}`:         "A",
		`{"a": {"b": 1, "\u0062": 2}, "c": 1}`:        "b",
		`{"raw": {"b": 1, "b": 2}}`:                   "b",
		`{"inner": {"size": 1, "ſize": 2}, "a": "a"}`: "ſize",
	} {
		var into struct {
			A, B, C any
			Raw     json.RawMessage
			Inner   struct{ Size int }
		}
		var got string
		err := Decode([]byte(text), &into)
		if duplicate, ok := errors.AsType[*DuplicateError](err); ok {
			got = duplicate.Key
		}
		if got != want || (err == nil) != (want == "") {
			t.Errorf("%s: got %v; want the duplicate key %q", text, err, want)
		}
	}
}

func TestFieldsAfterAWrongMemberAreSet(t *testing.T) {
	var into struct{ Name, ID string }
	if err := Decode([]byte(`{"other": 1, "name": 2, "id": "a"}`), &into); err == nil || into.ID != "a" {
		t.Errorf("got %+v and %v; want the ID and an error", into, err)
	}
}
