//go:build integration || full

package release_test

import (
	"archive/zip"
	"bytes"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

const modulePath = "github.com/cqrsflow/cqrsflow"

//go:embed commit.txt
var releaseCommit string

// firstReleaseCommit is the commit of version 0.1.0, whose data must open in every version.
const firstReleaseCommit = "b0eb06fab2a7c8ee64868920eb6738d83400838d"

// source is the root directory of a version of cqrsflow.
type source string

// checkout is the source of the current code.
const checkout source = "../.."

// releaseSource returns the source of the release.
func releaseSource(t *testing.T) source {
	t.Helper()
	return sourceAt(t, strings.TrimSpace(releaseCommit))
}

// extracting keeps parallel tests from copying the same commit.
var extracting sync.Mutex

// sourceAt returns the source of a commit.
func sourceAt(t *testing.T, commit string) source {
	t.Helper()
	testmode.RequirePrograms(t, "git")
	extracting.Lock()
	defer extracting.Unlock()

	dir, err := extractRelease(commit)
	require.NoError(t, err)
	return source(dir)
}

// extractRelease copies a release from the repository's history. It keeps the copy in the user's cache directory,
// because Go reuses compiled packages only if their path stays the same.
func extractRelease(commit string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}

	dir := filepath.Join(cache, "cqrsflow", "release-"+commit)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}

	archive, err := exec.Command("git", "-C", string(checkout), "archive", "--format=zip", commit).Output()
	if err != nil {
		return "", fmt.Errorf("read the release %s from the history; in a shallow clone, run "+
			"`git fetch --unshallow`: %w", commit, err)
	}

	files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	if err != nil {
		return "", err
	}

	// An interrupted run must not leave a partial copy under the final name.
	unfinished := fmt.Sprintf("%s.%d", dir, os.Getpid())
	if err := os.CopyFS(unfinished, files); err != nil {
		return "", err
	}

	return dir, os.Rename(unfinished, dir)
}

func (s source) path(name string) string { return filepath.Join(string(s), name) }

func (s source) read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(s.path(name))
	require.NoError(t, err)
	return string(text)
}

// run runs a program in a directory, with additional environment variables, and returns its standard output.
func run(t *testing.T, dir string, variables []string, program string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), variables...)
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	require.NoError(t, err, "%s %s\n%s%s", program, strings.Join(args, " "), output, &stderr)
	return string(output)
}
