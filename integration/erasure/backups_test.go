//go:build full

package erasure_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
)

// backUp adds an increment to the backup, and replaces the key file.
func (s *system) backUp(t *testing.T) { s.cli(t, "backup", s.backupDir, "--key-file", s.keyFile) }

// findInBackups searches all files of all increments, and the key file.
func (s *system) findInBackups(t *testing.T, texts []string) (findings []finding) {
	err := filepath.WalkDir(s.backupDir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		content := readFile(t, path)
		if filepath.Ext(path) == ".zst" {
			content = decompress(t, content)
		}

		findings = append(findings, findIn(content, texts, path, place{})...)
		return nil
	})
	require.NoError(t, err)
	return append(findings, findIn(decompress(t, readFile(t, s.keyFile)), texts, s.keyFile, place{})...)
}

func readFile(t *testing.T, path string) []byte {
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	return content
}

func decompress(t *testing.T, compressed []byte) []byte {
	decoder, err := zstd.NewReader(nil)
	require.NoError(t, err)
	defer decoder.Close()

	content, err := decoder.DecodeAll(compressed, nil)
	require.NoError(t, err)
	return content
}
