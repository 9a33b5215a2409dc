package safefile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// This file replaces files atomically, by renaming a temporary file in the same folder. After an error, the old file is
// unchanged, and the temporary file is removed. New files have the mode 0600.

// Replace creates or replaces a file that several processes may write at once. The temporary file is named after a
// pattern of os.CreateTemp. Replace does not sync it, but write can.
func Replace(path, pattern string, write func(*os.File) error) error {
	temporary, err := os.CreateTemp(filepath.Dir(path), pattern)
	if err != nil {
		return err
	}

	return closeAndRename(temporary, write(temporary), path)
}

// ReplaceDurably creates or replaces a file so that it survives a power failure. The temporary file has the name with a
// suffix, so the next call removes what a killed process has left behind. Calls for a path must not be concurrent.
func ReplaceDurably(path, suffix string, write func(io.Writer) error) error {
	temporary, err := CreateExclusive(path + suffix)
	if err != nil {
		return err
	}

	if err := closeAndRename(temporary, errors.Join(write(temporary), temporary.Sync()), path); err != nil {
		return err
	}

	return SyncDir(filepath.Dir(path))
}

// ReplaceSecret is like ReplaceDurably, for a file whose old content must never come back, such as erased keys. It
// creates the folder if necessary, and keeps the file out of Git.
func ReplaceSecret(path string, write func(io.Writer) error) error {
	const suffix = ".cqrsflow-unfinished"
	dir, name := filepath.Dir(path), filepath.Base(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}

	if err := GitIgnore(dir, name, name+suffix); err != nil {
		return err
	}

	return ReplaceDurably(path, suffix, write)
}

// closeAndRename moves a temporary file to path, or removes it if it could not be written.
func closeAndRename(temporary *os.File, writeErr error, path string) error {
	err := errors.Join(writeErr, temporary.Close())
	if err == nil {
		err = os.Rename(temporary.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temporary.Name()))
	}

	return nil
}

// CreateExclusive removes any existing entry and creates a new file, so it never follows a link that an attacker has
// placed at path.
func CreateExclusive(path string) (*os.File, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

// SyncDir makes the names in a folder survive a power failure.
func SyncDir(dir string) error {
	folder, err := os.Open(dir)
	if err != nil {
		return err
	}

	return errors.Join(folder.Sync(), folder.Close())
}
