package safefile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReplaceChangesAllOrNothing(t *testing.T) {
	for name, replace := range map[string]func(path string, write func(io.Writer) error) error{
		"Replace": func(path string, write func(io.Writer) error) error {
			return Replace(path, "new-*", func(file *os.File) error { return write(file) })
		},
		"ReplaceDurably": func(path string, write func(io.Writer) error) error {
			return ReplaceDurably(path, ".new", write)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "file")
			require.NoError(t, replace(path, writing("first", nil)))
			require.NoError(t, replace(path, writing("second", nil)))
			failure := errors.New("the source has failed")
			require.ErrorIs(t, replace(path, writing("third", failure)), failure)

			content, err := os.ReadFile(path)
			require.NoError(t, err)
			assert.Equal(t, "second", string(content))

			info, err := os.Stat(path)
			require.NoError(t, err)
			assert.Equal(t, fs.FileMode(0o600), info.Mode().Perm())

			entries, err := os.ReadDir(dir)
			require.NoError(t, err)
			assert.Len(t, entries, 1, "no temporary file may remain")
		})
	}
}

// writing returns a function that writes a text, and then returns an error.
func writing(text string, failure error) func(io.Writer) error {
	return func(out io.Writer) error {
		_, err := io.WriteString(out, text)
		return errors.Join(err, failure)
	}
}
