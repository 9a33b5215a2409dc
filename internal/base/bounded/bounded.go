// Package bounded reads whole inputs, and refuses those beyond a limit before they fill the memory.
package bounded

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// MiB is the unit of limits.
const MiB = 1 << 20

// MaxConfigFile limits a file of settings, and each file that a setting names. A ConfigMap and a Secret of Kubernetes
// have the same limit.
const MaxConfigFile = MiB

// ReadAll is like io.ReadAll, but fails as soon as it has read more than limit bytes.
func ReadAll(r io.Reader, limit int64) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(content)) > limit {
		return nil, fmt.Errorf("the content is larger than the limit of %.4g MiB", float64(limit)/MiB)
	}

	return content, nil
}

// ReadFile is like os.ReadFile, with the limit of [ReadAll]. Its errors name the file.
func ReadFile(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	content, err := ReadAll(file, limit)
	if _, namesFile := errors.AsType[*fs.PathError](err); err != nil && !namesFile {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	return content, err
}
