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
