package program

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
)

// PrincipalKeysFile is the name of the file that contains the value of the setting "principal.keys".
const PrincipalKeysFile = "principal-keys"

// MakeKeys creates the keys of the core and of the features in dir, and returns the paths of all keys, including those
// that already existed. It creates dir with mode 0700 and the files with mode 0600. The ID of a new key is the year and
// month of the parameter now in UTC, such as "2026-01". Existing keys are never changed, because all data encrypted
// with them would be lost. A .gitignore in dir keeps the keys out of Git.
func (p *Program) MakeKeys(dir string, now time.Time) ([]string, error) {
	paths, err := p.makeKeys(dir, now)
	if len(paths) == 0 {
		return nil, err
	}

	names := make([]string, len(paths))
	for i, path := range paths {
		relative, _ := filepath.Rel(dir, path) // all paths are below dir
		names[i], _, _ = strings.Cut(relative, string(filepath.Separator))
	}

	return paths, errors.Join(err, safefile.GitIgnore(dir, slices.Compact(names)...))
}

// makeKeys creates the keys. After an error, it returns the paths of the keys up to that point.
func (p *Program) makeKeys(dir string, now time.Time) ([]string, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("folder of keys: %w", err)
	}

	id := now.UTC().Format("2006-01")
	paths, err := MakeKey(dir, PrincipalKeysFile, id)
	if err != nil {
		return paths, err
	}

	for _, feature := range p.Features {
		if feature.CommandLine.Keys == nil {
			continue
		}

		featurePaths, err := feature.CommandLine.Keys(dir, id)
		paths = append(paths, featurePaths...)
		if err != nil {
			return paths, err
		}
	}

	return paths, nil
}

// MakeKey implements CommandLineHooks.Keys for a feature that needs one file with a random key.
func MakeKey(dir, file, id string) ([]string, error) {
	path := filepath.Join(dir, file)
	_, err := datadir.EnsureSecret(path, id+":")
	return []string{path}, err
}

// LocalSecrets returns the features' ClientSecrets that a process with an embedded Kafka has created in a data
// directory, by key.
func (p *Program) LocalSecrets(dataDir string) (map[string]string, error) {
	secrets := map[string]string{}
	for _, feature := range p.Features {
		for key, file := range feature.CommandLine.ClientSecrets {
			content, err := os.ReadFile(filepath.Join(dataDir, datadir.Secrets, file))
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("read the setting %s of dev: %w", key, err)
			}

			secrets[key] = string(content)
		}
	}

	return secrets, nil
}
