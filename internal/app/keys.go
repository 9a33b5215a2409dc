package app

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// principalFile is named like the setting that uses it.
const principalFile = "principal-keys"

// MakeKeys creates the keys of the core and of the features that do not exist in dir. It creates dir with mode 0700 and
// the files with 0600. It never changes existing keys, because everything that they have encrypted would be lost. The
// ID of new keys is the month of now, in UTC. It returns the paths of all keys, including existing ones.
func (p *Program) MakeKeys(dir string, now time.Time) ([]string, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("folder of keys: %w", err)
	}

	id := now.UTC().Format("2006-01")
	paths, err := MakeKey(dir, principalFile, id)
	for _, f := range p.Features {
		if f.Keys != nil && err == nil {
			var more []string
			more, err = f.Keys(dir, id)
			paths = append(paths, more...)
		}
	}

	return paths, err
}

// MakeKey is a Feature.Keys for one file with a random key.
func MakeKey(dir, file, id string) ([]string, error) {
	path := filepath.Join(dir, file)
	_, err := ensureSecret(path, id+":")
	return []string{path}, err
}

// ensureSecret reads a key, and creates it if it does not exist. In dev, the data directory's lock prevents concurrent
// calls.
func ensureSecret(path, head string) (string, error) {
	b, err := os.ReadFile(path)
	if err == nil {
		return string(b), nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}

	key := make([]byte, secret.MinKey)
	_, _ = rand.Read(key) // Read never fails
	text := head + base64.StdEncoding.EncodeToString(key)
	tmp, err := os.CreateTemp(filepath.Dir(path), ".key-*") // mode 0600
	if err != nil {
		return "", err
	}

	_, err = tmp.WriteString(text)
	if err = errors.Join(err, tmp.Sync(), tmp.Close()); err == nil {
		err = os.Rename(tmp.Name(), path)
	}

	if err != nil {
		_ = os.Remove(tmp.Name())
		return "", fmt.Errorf("write %s: %w", path, err)
	}

	return text, nil
}
