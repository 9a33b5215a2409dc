//go:build full

package erasure_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/planted"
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
			content, err = planted.TableEntries(content)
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
