//go:build full

package erasure_test

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/planted"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// findInLocalStores searches all files in the data directories of running processes. Receipts list the local stores,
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
	poll.Eventually(t, harness.Timeout, "all files can be read", func() error {
		findings = nil
		err := filepath.WalkDir(s.process.Dir, searchFile)
		if err == nil && s.follower != nil {
			err = filepath.WalkDir(s.follower.Dir, searchFile)
		}

		return err
	})
	return findings
}

// Each of two processes has the names in all of its stores, as their owner or as their follower.
func TestErasureWithFollowers(t *testing.T) {
	s := newSystem(t)
	s.process = s.Serve(t, "command,project,react,api", "--processor-follow")
	s.follower = s.Serve(t, "command", "--processor-follow")
	s.process.AwaitReady(t)
	s.follower.AwaitReady(t)
	s.addGuest(t, first)
	for _, process := range []*harness.Role{s.process, s.follower} {
		poll.Eventually(t, harness.Timeout, "the process has stored the name", func() error {
			if !strings.Contains(fmt.Sprint(s.findInLocalStores(t, []string{first.name})), process.Dir) {
				return errors.New("no file has it")
			}

			return nil
		})
	}

	s.erase(t, first)
	poll.Eventually(t, harness.Timeout, "no store has the name", func() error {
		if findings := s.findInLocalStores(t, []string{first.name}); len(findings) > 0 {
			return fmt.Errorf("%v", findings)
		}

		return nil
	})
	assert.Contains(t, string(s.Do(t, http.MethodGet, "/v1/pipeline", "").Body), `"warm":true`)
}
