//go:build integration || full

package random_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// moduleRoot is relative to the directory in which the tests run.
const moduleRoot = "../.."

// overlay has the files that a build uses instead of those in the module, by their paths from the module's root.
type overlay map[string]string

// edit replaces a text that occurs once in a file.
type edit struct{ file, old, new string }

func (o overlay) apply(e edit) error {
	source, isEdited := o[e.file]
	if !isEdited {
		original, err := os.ReadFile(filepath.Join(moduleRoot, e.file))
		if err != nil {
			return err
		}

		source = string(original)
	}

	if count := strings.Count(source, e.old); count != 1 {
		return fmt.Errorf("%s has %q %d times instead of once; adapt the edit to the new code", e.file, e.old, count)
	}

	o[e.file] = strings.Replace(source, e.old, e.new, 1)
	return nil
}

// write saves the files in dir, and returns the path of a file for `go build -overlay`.
func (o overlay) write(dir string) (string, error) {
	replacements := map[string]string{}
	for name, source := range o {
		replacement := filepath.Join(dir, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(replacement, []byte(source), 0o600); err != nil {
			return "", err
		}

		replacements[filepath.Join(moduleRoot, name)] = replacement
	}

	text, err := json.Marshal(map[string]any{"Replace": replacements})
	if err != nil {
		return "", err
	}

	overlayFile := filepath.Join(dir, "overlay.json")
	return overlayFile, os.WriteFile(overlayFile, text, 0o600)
}
