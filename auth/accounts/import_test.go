package accounts

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestImportReportsEachInvalidLine(t *testing.T) {
	const (
		rest = `"name": "Ada", "passwordHash": "$2y$04$V8IKXQj9/LC2URugz1q3vOvHJgO.l6g2WaidIBUZZDaRXiCDL6cZ2"}`
		id   = `"id": "6f1f0c9e-3b0a-4c56-9d53-0d6f1f3c7a10", `
		bob  = `{"id": "7a2e1d8f-3b0a-4c56-9d53-0d6f1f3c7a10", `
	)
	roles := []string{"admin", "customer"}
	valid := `{"email": "ada@example.org", ` + id + rest + "\r\n\r\n"
	lines, err := parseImport([]byte(valid+bob+`"email": "bob@example.org", `+rest), roles)
	require.NoError(t, err)
	require.Len(t, lines, 2)
	assert.Equal(t, 3, lines[1].number)

	for line, want := range map[string]string{
		bob + `"email": "Ada@Example.org", ` + rest:                        "email: line 1 has the same address",
		`{"email": "b@example.org", ` + id + rest:                          "id: line 1 has the same ID",
		`{"email": "b@example.org", ` + rest:                               "id: must be a UUID",
		`{"email": "b@example.org", "id": "17", ` + rest:                   "id: must be a UUID",
		`{"email": "b@example.org", "tenant": "acme", ` + rest:             "tenant: there is no such field",
		bob + `"email": "b@example.org", "roles": ["king"], ` + rest:       "There is no role king",
		`{"email": "b@example.org", "roles": "admin", ` + rest:             "roles: must be a list",
		bob + `"email": "b@example.org", "language": "German", ` + rest:    "language: must be",
		bob + `"email": "b", ` + rest:                                      "email: must be",
		bob + `"email": "b@x.org", "name": "B", "passwordHash": "secret"}`: "passwordHash: must be",
		bob + `"email": "b@example.org"}`:                                  "name: must have",
		`b@example.org,` + rest:                                            "it is not one JSON object",
		"{\"name\": \"K\xe4the\"}":                                         "it is not valid UTF-8; convert the file",
		"\xff\xfe{\x00}\x00":                                               "it is not valid UTF-8; convert the file",
		strings.Repeat("x", 10_000):                                        "it has more than",
	} {
		_, err := parseImport([]byte(valid+line+"\n{"), roles)
		require.ErrorContains(t, err, "line 3: "+want)
		assert.ErrorContains(t, err, "line 4: ")
		assert.NotRegexp(t, "V8IKX|secret|b@example", err.Error())
	}
}
