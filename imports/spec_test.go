package imports_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
)

// joining returns an import whose only command has the key and the values of its rows as its stream.
func joining(isGrouped bool) imports.Spec {
	return imports.Spec{
		Name: "joining", Columns: []string{"key", "value"}, Grouped: isGrouped,
		Key: func(row *imports.Row) string { return row.Text("key") },
		Commands: func(rows []*imports.Row) ([]imports.Command, error) {
			text := rows[0].Text("key")
			for _, row := range rows {
				switch row.Text("value") {
				case "fail":
					return nil, errors.New("the code has failed")
				case "panic":
					panic("the code has panicked")
				}

				text += fmt.Sprint(":", row.Int32("value"))
			}

			return []imports.Command{{Stream: event.StreamID(text)}}, nil
		},
	}
}

func streamsOf(t *testing.T, spec imports.Spec, rows string) (streams []string) {
	t.Helper()
	commands, err := spec.Read(strings.NewReader("key,value\n" + rows))
	require.NoError(t, err)
	for _, command := range commands {
		streams = append(streams, string(command.Stream))
	}

	return streams
}

func TestAGroupHasAllRowsOfItsKeyAndThePlaceOfTheFirst(t *testing.T) {
	got := streamsOf(t, joining(true), "b,1\na,2\nb,3\nb,4\nc,5\na,6\n")
	assert.Equal(t, []string{"b:1:3:4", "a:2:6", "c:5"}, got)
}

func TestAKeyIsTheSameFromWindowsAndMacOS(t *testing.T) {
	assert.Equal(t, []string{"e\u0301:1:2"}, streamsOf(t, joining(true), "e\u0301,1\n\u00e9,2\n"))
}

func TestKeysBeyondTheMemoryAreKeptInFiles(t *testing.T) {
	original := spill.MemoryEntries
	spill.MemoryEntries = 8
	t.Cleanup(func() { spill.MemoryEntries = original })

	var rows strings.Builder
	var want []string
	for i := range 200 {
		fmt.Fprintf(&rows, "k%d,%d\n", i%100, i)
		want = append(want, fmt.Sprintf("k%d:%d:%d", i, i, i+100))
	}

	assert.Equal(t, want[:100], streamsOf(t, joining(true), rows.String()))

	_, err := joining(false).Read(strings.NewReader("key,value\n" + rows.String()))
	assert.ErrorContains(t, err, `line 102: its key "k0" is also that of line 2`)
}

func TestErrorsNameTheirPlace(t *testing.T) {
	for rows, want := range map[string]string{
		"a,1\nb,2\na,x\n":                "line 4, column value",
		"a,1\n,2\n":                      "line 3: its key is empty",
		"a,3000000000\n":                 "line 2, column value: 3000000000 is out of the range",
		"a,1\nb,fail\n":                  "line 3: the code has failed",
		"a,panic\n":                      "the code has panicked",
		strings.Repeat("a,1\n", 100_001): "line 2: the rows with its key \"a\" exceed the limit of 100000 rows",
	} {
		_, err := joining(true).Read(strings.NewReader("key,value\n" + rows))
		assert.ErrorIs(t, err, event.ErrMalformed, want)
		assert.ErrorContains(t, err, want)
	}
}
