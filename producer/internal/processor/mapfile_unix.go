//go:build unix

package processor

import (
	"fmt"
	"os"
	"syscall"

	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

// mapFile maps the beginning of a file into memory, with the given size in bytes. It creates the file if necessary. The
// returned unmap function also removes the file.
func mapFile(path string, size int) (mapped []byte, unmap func(), err error) {
	file, err := safefile.OpenFile(path, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return nil, nil, err
	}
	defer file.Close()
	// Write the existing content back, to allocate the disk space now. Otherwise, on a full disk, the first access to
	// the mapped memory would crash the process with a signal.
	content := make([]byte, size)
	_, _ = file.ReadAt(content, 0) // a new file is empty
	if _, err := file.WriteAt(content, 0); err != nil {
		return nil, nil, err
	}

	mapped, err = syscall.Mmap(int(file.Fd()), 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return nil, nil, fmt.Errorf("map %s: %w", path, err)
	}

	return mapped, func() {
		_ = syscall.Munmap(mapped) // it fails only for memory that is not mapped
		_ = os.Remove(path)        // a leftover file is harmless
	}, nil
}
