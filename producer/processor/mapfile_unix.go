//go:build unix

package processor

import (
	"fmt"
	"os"
	"syscall"

	"github.com/cqrsflow/cqrsflow/internal/base/nofollow"
)

// mapFile maps the first bytes of a file into memory, and creates it if necessary. unmap also removes the file.
func mapFile(path string, size int) (mapped []byte, unmap func(), err error) {
	f, err := nofollow.OpenFile(path, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	// Writing allocates the disk space. On a full disk, the first access to a hole in the file would raise a signal.
	content := make([]byte, size)
	_, _ = f.ReadAt(content, 0) // a new file is empty
	if _, err := f.WriteAt(content, 0); err != nil {
		return nil, nil, err
	}

	mapped, err = syscall.Mmap(int(f.Fd()), 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return nil, nil, fmt.Errorf("map %s: %w", path, err)
	}

	return mapped, func() {
		_ = syscall.Munmap(mapped) // it fails only for memory that is not mapped
		_ = os.Remove(path)        // a leftover file is harmless
	}, nil
}
