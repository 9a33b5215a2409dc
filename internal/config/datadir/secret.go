package datadir

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// EnsureSecret returns the content of the file at path. If the file does not exist, EnsureSecret creates it with mode
// 0600, and fills it with prefix and a random key. Calls for the same path must not be concurrent; in `cqrsflow dev`,
// the lock of the data directory ensures that.
func EnsureSecret(path, prefix string) (string, error) {
	key := make([]byte, secret.MinKey)
	_, _ = rand.Read(key) // Read never fails.
	return ensureFile(path, prefix+base64.StdEncoding.EncodeToString(key))
}

// EnsureToken is like EnsureSecret, but creates a bearer token. The token has only letters and digits, because a
// browser sends it as a subprotocol of a WebSocket, which cannot contain the "=" and "/" of base64.
func EnsureToken(path string) (string, error) { return ensureFile(path, rand.Text()) }

// ensureFile returns the content of a file, which it first creates with the text if necessary.
func ensureFile(path, text string) (string, error) {
	content, err := os.ReadFile(path)
	if err == nil {
		return string(content), nil
	}

	if !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}

	// Write to a temporary file first, so that a crash cannot leave an incomplete key at path.
	err = safefile.Replace(path, ".key-*", func(file *os.File) error {
		_, err := file.WriteString(text)
		return errors.Join(err, file.Sync())
	})
	if err != nil {
		return "", fmt.Errorf("write %s: %w", path, err)
	}

	return text, nil
}
