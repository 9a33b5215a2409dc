package safefile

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
)

// This file ensures that only one process at a time uses a directory.
//
// The lock is an advisory lock on a file inside the directory, and belongs to the open file. The operating system
// releases it when the process ends, even after kill -9, so there are never stale locks. The file itself stays. The
// lock also works between two users of a directory in the same process. Child processes do not inherit it.

// ErrLocked is wrapped by LockDir's error if the lock is held.
var ErrLocked = errors.New("directory is in use by another process")

const (
	// retryTimeout is how long LockDir retries. It retries because IsLockFree takes the lock for a moment to test it.
	retryTimeout = 60 * time.Millisecond
	// retryInterval is the pause between two attempts.
	retryInterval = 10 * time.Millisecond
	// maxOwnerBytes limits how much of a lock file is read. It is enough for any process ID.
	maxOwnerBytes = 20
)

// DirLock is a lock that is held until Release, which must be called once.
type DirLock struct{ file *flock.Flock }

// LockDir locks the existing directory dir. If the lock is held, LockDir retries only for a moment. The lock file is
// dir/name; it contains the owner's process ID for information. The error wraps ErrLocked if the lock is held, and
// safefile.ErrNotRegular if the lock file is a symbolic link or a special file.
func LockDir(dir, name string) (*DirLock, error) {
	path := filepath.Join(dir, name)
	if err := CheckRegular(path); err != nil {
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}

	lockFile := flock.New(path, flock.SetFlag(os.O_CREATE|os.O_RDONLY|NoFollowFlags))
	ctx, cancel := context.WithTimeout(context.Background(), retryTimeout)
	defer cancel()
	locked, err := lockFile.TryLock()
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	if !locked {
		locked, _ = lockFile.TryLockContext(ctx, retryInterval)
	}

	if !locked {
		if owner := readOwner(path); len(owner) > 0 {
			return nil, fmt.Errorf("lock %s: %w (process %.20s)", dir, ErrLocked, bytes.TrimSpace(owner))
		}

		return nil, fmt.Errorf("lock %s: %w", dir, ErrLocked)
	}

	_ = WriteFile(path, fmt.Appendf(nil, "%d\n", os.Getpid())) // the process ID is used only in error messages
	return &DirLock{file: lockFile}, nil
}

// readOwner returns the beginning of a lock file, which contains the owner's process ID. It returns nil if the file
// cannot be read.
func readOwner(path string) []byte {
	f, err := OpenFile(path, os.O_RDONLY)
	if err != nil {
		return nil
	}
	defer f.Close()
	owner, _ := io.ReadAll(io.LimitReader(f, maxOwnerBytes))
	return owner
}

// IsLockFree reports whether the lock file exists and is not locked. It returns false if the lock has never been
// acquired, and on errors.
func IsLockFree(dir, name string) bool {
	f := flock.New(filepath.Join(dir, name), flock.SetFlag(os.O_RDONLY|NoFollowFlags))
	defer func() { _ = f.Unlock() }()
	free, _ := f.TryRLock()
	return free
}

// Release releases the lock. The file stays, because removing it could let two later users lock different files.
func (l *DirLock) Release() error { return l.file.Unlock() }
