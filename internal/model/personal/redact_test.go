package personal_test

import (
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

func TestRedactErrorsOfJSON(t *testing.T) {
	wantByBody := map[string]string{
		`{"guestId":Quirinal}`:                    "(line 1:12): invalid value",
		`{"contact":"Quirinal"}`:                  "unexpected token",
		`{"priceCents":"Quirinal"}`:               "field priceCents",
		`{"anonymizeAt":"Quirinal"}`:              "Timestamp",
		`{"rooms":{"Quirinal":{},"Quirinal":{}}}`: "duplicate map key",
		`{"guestId":"Quirinal\x"}`:                "(line 1:12)",
		`{"contact":{"Quirinal":1}}`:              "in contact: (line 1:13): unknown field",
		`{"guestID":"Quirinal"}`:                  `unknown field "guestID"`,
	}
	for body, want := range wantByBody {
		t.Run(body, func(t *testing.T) {
			err := codec.Unmarshal(codec.ContentTypeJSON, []byte(body), &hotelv1.Book{})
			if got := personal.Redact(err.Error()); strings.Contains(got, "Quirinal") || !strings.Contains(got, want) {
				t.Errorf("got %q, want %q and no name", got, want)
			}
		})
	}
}

func TestRedact(t *testing.T) {
	const constraint = `ERROR: duplicate key value violates unique constraint "guests_email" (SQLSTATE 23505)`
	cases := map[string]struct{ message, want string }{
		"key of a map": {`rooms["Qui\"rinal"].name`, "rooms[…].name"},
		"data exception": {
			`insert: ERROR: invalid input syntax for type integer: "Quirinal" (SQLSTATE 22P02)`,
			"insert: ERROR: invalid input syntax for type integer: … (SQLSTATE 22P02)",
		},
		"constraint": {constraint, constraint},
		"argument":   {`failed to encode args[1]: unable to encode "Quirinal" into int4`, "failed to encode args[1]"},
		"Elasticsearch": {
			"failed to parse field [age] of type [long]. Preview of field's value: 'Quirinal'",
			"failed to parse field [age] of type [long].",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			if got := personal.Redact(c.message); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
