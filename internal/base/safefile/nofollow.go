package safefile

import (
	"errors"
	"fmt"
	"os"
)

// This file opens files with fixed names in directories that an attacker may have prepared, such as a backup
// volume or a data directory in a cloned repository. A link under such a name must not redirect a write to another
// file.
//
// Only the last element of a path is checked. The directory itself may be reached through links.

// ErrNotRegular is wrapped by the errors for a link, a directory, a pipe or a device.
var ErrNotRegular = errors.New("is a link or a special file, not a regular file; remove it")

// CheckRegular returns an error that wraps ErrNotRegular if path exists and is not a regular file.
func CheckRegular(path string) error {
	info, err := os.Lstat(path)
	if err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s %w", path, ErrNotRegular)
	}

	return nil
}

// OpenFile is os.OpenFile for regular files only. A new file has the mode 0600.
func OpenFile(path string, flag int) (*os.File, error) {
	if err := CheckRegular(path); err != nil {
		return nil, err
	}

	return os.OpenFile(path, flag|NoFollowFlags, 0o600)
}

// Touch creates an empty file, unless a regular file exists at path.
func Touch(path string) error {
	f, err := OpenFile(path, os.O_WRONLY|os.O_CREATE)
	if err != nil {
		return err
	}

	return f.Close()
}

// WriteFile is os.WriteFile for regular files only. It also rejects a file with a second hard link.
func WriteFile(path string, data []byte) error {
	f, err := OpenFile(path, os.O_WRONLY|os.O_CREATE)
	if err != nil {
		return err
	}

	return errors.Join(overwrite(f, data), f.Close())
}

// ReplaceFile replaces the contents of a file atomically, by renaming a temporary file next to it.
func ReplaceFile(path string, data []byte) error {
	if err := WriteFile(path+".tmp", data); err != nil {
		return err
	}

	return os.Rename(path+".tmp", path)
}

// overwrite replaces the contents of an open file, unless the file has a second hard link.
func overwrite(f *os.File, data []byte) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if hardLinked(info) {
		return fmt.Errorf("%s %w", f.Name(), ErrNotRegular)
	}

	if err := f.Truncate(0); err != nil {
		return err
	}

	_, err = f.Write(data)
	return err
}
