package terminal_test

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/base/terminal"
)

func TestOnlyControlCharactersAreEscaped(t *testing.T) {
	for text, want := range map[string]string{
		"a\tb\nGrüße, 注文 \ufffd":   "a\tb\nGrüße, 注文 \ufffd",
		"👩\u200d💻":                 "👩\u200d💻",
		"\x1b[2J\r\b\x7f":          `\u001b[2J\u000d\u0008\u007f`,
		"\u009b2J\u202e\u2028":     `\u009b2J\u202e\u2028`,
		"\x9b2J":                   `\ufffd2J`,
		"a hidden tag: \U000e0041": `a hidden tag: \udb40\udc41`,
	} {
		var out strings.Builder
		n, err := io.WriteString(terminal.Escaping(&out), text)

		require.NoError(t, err)
		require.Equal(t, len(text), n)
		require.Equal(t, want, out.String())
	}
}

func TestJSONKeepsItsValues(t *testing.T) {
	var all []rune
	for r := range unicode.MaxRune + 1 {
		if utf8.ValidRune(r) {
			all = append(all, r)
		}
	}

	var out bytes.Buffer
	require.NoError(t, json.NewEncoder(terminal.Escaping(&out)).Encode(string(all)))

	var decoded string
	require.NoError(t, json.Unmarshal(out.Bytes(), &decoded))
	if decoded != string(all) {
		t.Error("the decoded text differs from the encoded text")
	}
}
