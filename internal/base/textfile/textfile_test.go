package textfile_test

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"

	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

func TestTheByteOrderMarkDecidesTheEncoding(t *testing.T) {
	for name, test := range map[string]struct {
		input string
		enc   encoding.Encoding
	}{
		"UTF-8":                     {"é€\r\n", nil},
		"UTF-8 with a mark":         {"\ufeffé€\r\n", nil},
		"UTF-16 LE":                 {"\xff\xfe\xe9\x00\xac\x20\r\x00\n\x00", nil},
		"UTF-16 BE":                 {"\xfe\xff\x00\xe9\x20\xac\x00\r\x00\n", nil},
		"a named encoding":          {"\xe9\x80\r\n", charmap.Windows1252},
		"a mark overrides the name": {"\ufeffé€\r\n", charmap.Windows1252},
	} {
		t.Run(name, func(t *testing.T) {
			text, err := io.ReadAll(textfile.NewReader(iotest.OneByteReader(strings.NewReader(test.input)), test.enc))
			require.NoError(t, err)
			assert.Equal(t, "é€\r\n", string(text))
		})
	}
}

func TestInvalidUTF8IsRefusedWithItsLine(t *testing.T) {
	for name, test := range map[string]struct {
		before, rest string
		line         int
	}{
		"the first byte":        {"", "\xe9tat", 1},
		"LF":                    {"a\n\ncaf", "\xe9\nb\n", 3},
		"CRLF":                  {"a\r\n\r\ncaf", "\xe9\r\nb\r\n", 3},
		"CR":                    {"a\r\rcaf", "\xe9\rb\r", 3},
		"a truncated character": {"a\n", "\xe2\x82", 2},
		"after many buffers":    {strings.Repeat("€€\r\n", 10_000), "\xe9\n" + strings.Repeat("a\n", 10_000), 10_001},
	} {
		t.Run(name, func(t *testing.T) {
			for _, mark := range []string{"", "\ufeff"} {
				text, err := io.ReadAll(textfile.NewReader(strings.NewReader(mark+test.before+test.rest), nil))
				assert.Equal(t, &textfile.InvalidUTF8Error{Line: test.line}, err)
				assert.Equal(t, test.before, string(text))
			}
		})
	}
}
