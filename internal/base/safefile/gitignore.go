package safefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// This file keeps the secrets and the data that cqrsflow writes out of Git. Users choose the paths, so the
// .gitignore of a project cannot list them all. Git also reads a .gitignore in every folder.

// GitIgnoreName is the name of the file with the patterns.
const GitIgnoreName = ".gitignore"

// special matches the characters that have a meaning in a pattern.
var special = regexp.MustCompile(`[\\*?\[ ]`)

// GitIgnore makes Git ignore the named files and folders in dir. It does not affect other entries, because dir may be
// the root of a project.
func GitIgnore(dir string, names ...string) error {
	patterns := make([]string, len(names))
	for i, name := range names {
		patterns[i] = "/" + special.ReplaceAllString(name, `\$0`)
	}

	return addIgnorePatterns(dir, patterns)
}

// GitIgnoreAll makes Git ignore all contents of a folder that only cqrsflow writes to.
func GitIgnoreAll(dir string) error { return addIgnorePatterns(dir, []string{"*"}) }

// addIgnorePatterns appends the patterns that the folder's file lacks. It creates the file if necessary.
func addIgnorePatterns(dir string, patterns []string) error {
	path := filepath.Join(dir, GitIgnoreName)
	content, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	existing := strings.Split(strings.ReplaceAll(string(content), "\r", ""), "\n")
	missing := slices.DeleteFunc(patterns, func(pattern string) bool { return slices.Contains(existing, pattern) })
	if len(missing) == 0 {
		return nil
	}

	text := strings.Join(missing, "\n") + "\n"
	if endsWithinLine := existing[len(existing)-1] != ""; endsWithinLine {
		text = "\n" + text
	}

	file, err := OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND)
	if err != nil {
		return fmt.Errorf("keep the files in %s out of Git: %w", dir, err)
	}

	_, writeErr := file.WriteString(text)
	return errors.Join(writeErr, file.Close())
}
