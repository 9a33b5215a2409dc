package store

import (
	"errors"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// IsDiskFull reports whether an error means that a disk or a quota has no space left.
func IsDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// enoughFreeBytes is the free space with which a disk no longer counts as full. A small disk needs a tenth of its size.
const enoughFreeBytes = 256 << 20

// HasRoom reports whether the disk of a directory has enough free space to use stores again.
func (p *Pool) HasRoom(dir string) bool {
	usage, err := p.FS.GetDiskUsage(dir)
	return err != nil || usage.AvailBytes >= min(enoughFreeBytes, usage.TotalBytes/10) // after an error, just try
}

// fallbackFS is a file system on which a store can still be closed when the disk is full. Pebble itself would repeat a
// failed flush for ever, and would panic if it could not write its manifest.
//
// After the first such error, new files are kept in memory, and no file on the disk is changed or removed any more. The
// disk then has the same contents as after a crash, which a store survives. The store must be closed soon.
type fallbackFS struct {
	vfs.FS
	memory *vfs.MemFS
	// failure is the first error that has shown that the disk is full, or nil.
	failure atomic.Pointer[error]
	// onFull is called with that error.
	onFull func(error)
}

func newFallbackFS(disk vfs.FS, onFull func(error)) *fallbackFS {
	return &fallbackFS{FS: disk, memory: vfs.NewMem(), onFull: onFull}
}

// err returns the error with which the fallback has begun, or nil.
func (fs *fallbackFS) err() error {
	if failure := fs.failure.Load(); failure != nil {
		return *failure
	}

	return nil
}

// attempt runs an operation on the disk, unless the disk is full. ok is false if the disk is or has now become full.
func (fs *fallbackFS) attempt(operation func() error) (ok bool, err error) {
	if fs.err() != nil {
		return false, nil
	}

	err = operation()
	if !IsDiskFull(err) {
		return true, err
	}

	if fs.failure.CompareAndSwap(nil, new(err)) {
		fs.onFull(err)
	}

	return false, nil
}

// holder returns the file system that has a file.
func (fs *fallbackFS) holder(name string) vfs.FS {
	if _, err := fs.memory.Stat(name); err == nil {
		return fs.memory
	}

	return fs.FS
}

// Create implements vfs.FS.
func (fs *fallbackFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	var file vfs.File
	ok, err := fs.attempt(func() (err error) {
		file, err = fs.FS.Create(name, category)
		return err
	})
	if err != nil {
		return nil, err
	}
	if ok {
		return &fallbackFile{File: file, fs: fs, isTable: strings.HasSuffix(name, ".sst")}, nil
	}

	if err := fs.memory.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return nil, err
	}

	return fs.memory.Create(name, category)
}

// Open implements vfs.FS.
func (fs *fallbackFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	return fs.holder(name).Open(name, options...)
}

// Stat implements vfs.FS.
func (fs *fallbackFS) Stat(name string) (vfs.FileInfo, error) { return fs.holder(name).Stat(name) }

// Remove implements vfs.FS. After the fallback, the manifest on the disk can still need a file that Pebble does not.
func (fs *fallbackFS) Remove(name string) error {
	return fs.change(name, func(holder vfs.FS) error { return holder.Remove(name) })
}

// Rename implements vfs.FS.
func (fs *fallbackFS) Rename(from, to string) error {
	return fs.change(from, func(holder vfs.FS) error { return holder.Rename(from, to) })
}

// change applies an operation to a file, unless that file is on the full disk.
func (fs *fallbackFS) change(name string, operation func(holder vfs.FS) error) error {
	if holder := fs.holder(name); holder != fs.FS {
		return operation(holder)
	}

	_, err := fs.attempt(func() error { return operation(fs.FS) })
	return err
}

// fallbackFile is a file that was created on the disk before the disk became full.
type fallbackFile struct {
	vfs.File
	fs      *fallbackFS
	isTable bool
}

// write runs an operation that changes the file. When the disk is full, it fails for a table, which Pebble then writes
// again, in memory. For other files it pretends to succeed, because Pebble reads them only when it opens the store.
func (f *fallbackFile) write(operation func() error) error {
	ok, err := f.fs.attempt(operation)
	if !ok && f.isTable {
		return f.fs.err()
	}

	return err
}

// Write implements vfs.File.
func (f *fallbackFile) Write(b []byte) (int, error) {
	err := f.write(func() error {
		_, err := f.File.Write(b)
		return err
	})
	if err != nil {
		return 0, err
	}

	return len(b), nil
}

// Sync implements vfs.File.
func (f *fallbackFile) Sync() error { return f.write(f.File.Sync) }

// SyncData implements vfs.File.
func (f *fallbackFile) SyncData() error { return f.write(f.File.SyncData) }
