package dirlock

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"
)

// ErrLocked is wrapped by Acquire's error if the lock is held.
var ErrLocked = errors.New("directory is in use by another process")

// Lock is a lock that is held until Release, which must be called once.
type Lock struct{ file *flock.Flock }

// Acquire locks the existing directory dir, without waiting. The lock file is dir/name; it contains the owner's process
// ID for information. The error wraps ErrLocked if the lock is held.
func Acquire(dir, name string) (*Lock, error) {
	path := filepath.Join(dir, name)
	f := flock.New(path)
	patience, cancel := context.WithTimeout(context.Background(), 60*time.Millisecond) // Free may hold it for a moment
	defer cancel()
	locked, err := f.TryLock()
	if err == nil && !locked {
		locked, _ = f.TryLockContext(patience, 10*time.Millisecond)
	}
	switch owner, _ := os.ReadFile(path); {
	case err != nil:
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	case !locked && len(owner) > 0:
		return nil, fmt.Errorf("lock %s: %w (process %.20s)", dir, ErrLocked, bytes.TrimSpace(owner))
	case !locked:
		return nil, fmt.Errorf("lock %s: %w", dir, ErrLocked)
	}
	_ = os.WriteFile(path, fmt.Appendf(nil, "%d\n", os.Getpid()), 0o600) // it is only for the message above
	return &Lock{file: f}, nil
}

// Free reports whether the lock was held at some time, and is not held now. It returns false if it cannot find out.
func Free(dir, name string) bool {
	f := flock.New(filepath.Join(dir, name), flock.SetFlag(os.O_RDONLY))
	defer func() { _ = f.Unlock() }()
	free, _ := f.TryRLock()
	return free
}

// Release releases the lock. The file stays, because removing it could let two later users lock different files.
func (l *Lock) Release() error { return l.file.Unlock() }
