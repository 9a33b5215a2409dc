package textfile_test

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
	"github.com/cqrsflow/cqrsflow/internal/testkit/texttest"
)

func scan(r io.Reader) (lines []string, err error) {
	scanner := textfile.NewScanner(r)
	for scanner.Scan() {
		lines = append(lines, scanner.Text())
	}

	return lines, scanner.Err()
}

func TestEveryFormHasTheSameLines(t *testing.T) {
	for form, content := range texttest.Forms("Käthe\n\n😀\n") {
		want := []string{"Käthe", "", "😀"}
		if form == "final empty line" {
			want = append(want, "")
		}

		lines, err := scan(iotest.OneByteReader(strings.NewReader(content)))
		require.NoError(t, err, form)
		assert.Equal(t, want, lines, form)
	}
}

func TestALineThatAnErrorCutsShortIsNotReturned(t *testing.T) {
	lines, err := scan(strings.NewReader("Ada\nK\xe4the\n"))
	assert.Equal(t, &textfile.InvalidUTF8Error{Line: 2}, err)
	assert.Equal(t, []string{"Ada"}, lines)
}
