package textfile_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

func TestDecodeConvertsMixedLineEnds(t *testing.T) {
	text, err := textfile.Decode([]byte("\ufeffa\r\nb\rc\n\r\n\rd"))
	require.NoError(t, err)
	assert.Equal(t, "a\nb\nc\n\n\nd", string(text))
}

func TestReadFileNamesTheFileAndTheLine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "names")
	require.NoError(t, os.WriteFile(path, []byte("Ada\nK\xe4the\n"), 0o600))

	_, err := textfile.ReadFile(path, 100)
	assert.EqualError(t, err, path+": line 2 is not valid UTF-8; save the file as UTF-8")
}
