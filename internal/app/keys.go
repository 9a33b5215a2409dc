package app

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/datadir"
)

// principalFile is the name of the file that contains the value of the setting "principal.keys".
const principalFile = "principal-keys"

// MakeKeys creates the keys of the core and of the features in dir, and returns the paths of all keys, including those
// that already existed. It creates dir with mode 0700 and the files with mode 0600. The ID of a new key is the year and
// month of the parameter now in UTC, such as "2026-01". Existing keys are never changed, because all data encrypted
// with them would be lost.
func (p *Program) MakeKeys(dir string, now time.Time) ([]string, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("folder of keys: %w", err)
	}

	id := now.UTC().Format("2006-01")
	paths, err := MakeKey(dir, principalFile, id)
	if err != nil {
		return paths, err
	}

	for _, feature := range p.Features {
		if feature.Keys == nil {
			continue
		}

		featurePaths, err := feature.Keys(dir, id)
		paths = append(paths, featurePaths...)
		if err != nil {
			return paths, err
		}
	}

	return paths, nil
}

// MakeKey implements Feature.Keys for a feature that needs one file with a random key.
func MakeKey(dir, file, id string) ([]string, error) {
	path := filepath.Join(dir, file)
	_, err := datadir.EnsureSecret(path, id+":")
	return []string{path}, err
}
