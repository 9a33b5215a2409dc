package erasure_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// findInLocalStores searches all files in the data directory while the process runs. Receipts list the local stores,
// but a store that is in use must lose the names much sooner, so no finding is admitted.
func (s *system) findInLocalStores(t *testing.T, texts []string) (findings []finding) {
	searchFile := func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}

		content, err := os.ReadFile(path)
		if err == nil && filepath.Ext(path) == ".sst" {
			content, err = decompressTable(content)
		}

		findings = append(findings, findIn(content, texts, path, place{})...)
		return err
	}

	// The search fails and begins again if a compaction is deleting a table or has not finished writing one.
	harness.Eventually(t, harness.Timeout, "all files can be read", func() error {
		findings = nil
		return filepath.WalkDir(s.process.Dir, searchFile)
	})
	return findings
}

// decompressTable returns all keys and values of one of Pebble's tables. Unlike an iterator over the store, it includes
// the values that have been replaced or deleted since the table was written.
func decompressTable(file []byte) (content []byte, err error) {
	reader, err := sstable.NewMemReader(file, sstable.ReaderOptions{})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, reader.Close()) }()

	entries, err := reader.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, entries.Close()) }()

	for entry := entries.First(); entry != nil; entry = entries.Next() {
		value, _, err := entry.Value(nil)
		if err != nil {
			return nil, err
		}

		content = append(content, slices.Concat(entry.K.UserKey, value)...)
	}

	return content, nil
}
