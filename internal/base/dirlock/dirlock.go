package dirlock

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"

	"github.com/cqrsflow/cqrsflow/internal/base/nofollow"
)

// ErrLocked is wrapped by Acquire's error if the lock is held.
var ErrLocked = errors.New("directory is in use by another process")

// Lock is a lock that is held until Release, which must be called once.
type Lock struct{ file *flock.Flock }

// Acquire locks the existing directory dir, without waiting. The lock file is dir/name; it contains the owner's process
// ID for information. The error wraps ErrLocked if the lock is held, and nofollow.ErrNotRegular if the lock file is a
// symbolic link or a special file.
func Acquire(dir, name string) (*Lock, error) {
	path := filepath.Join(dir, name)
	if err := nofollow.Check(path); err != nil {
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}

	f := flock.New(path, flock.SetFlag(os.O_CREATE|os.O_RDONLY|nofollow.Flags))
	patience, cancel := context.WithTimeout(context.Background(), 60*time.Millisecond) // Free may hold it for a moment
	defer cancel()
	locked, err := f.TryLock()
	if err == nil && !locked {
		locked, _ = f.TryLockContext(patience, 10*time.Millisecond)
	}

	switch owner := readOwner(path); {
	case err != nil:
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	case !locked && len(owner) > 0:
		return nil, fmt.Errorf("lock %s: %w (process %.20s)", dir, ErrLocked, bytes.TrimSpace(owner))
	case !locked:
		return nil, fmt.Errorf("lock %s: %w", dir, ErrLocked)
	}

	_ = nofollow.WriteFile(path, fmt.Appendf(nil, "%d\n", os.Getpid())) // it is only for the message above
	return &Lock{file: f}, nil
}

// readOwner returns the beginning of a lock file; nil if it cannot be read.
func readOwner(path string) []byte {
	f, err := nofollow.OpenFile(path, os.O_RDONLY)
	if err != nil {
		return nil
	}
	defer f.Close()
	owner, _ := io.ReadAll(io.LimitReader(f, 20))
	return owner
}

// IsFree reports whether the lock was held at some time, and is not held now. It returns false if it cannot find out.
func IsFree(dir, name string) bool {
	f := flock.New(filepath.Join(dir, name), flock.SetFlag(os.O_RDONLY|nofollow.Flags))
	defer func() { _ = f.Unlock() }()
	free, _ := f.TryRLock()
	return free
}

// Release releases the lock. The file stays, because removing it could let two later users lock different files.
func (l *Lock) Release() error { return l.file.Unlock() }
