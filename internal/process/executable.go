package process

import (
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sync"
)

// Executable returns a checksum of the running executable. It reads the file only once.
var Executable = sync.OnceValues(func() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find the executable, to detect changes: %w", err)
	}

	file, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("open the executable, to detect changes: %w", err)
	}
	defer file.Close()

	hash := crc32.NewIEEE()
	if _, err := io.Copy(hash, file); err != nil {
		return "", fmt.Errorf("read the executable, to detect changes: %w", err)
	}

	return fmt.Sprintf("%08x", hash.Sum32()), nil
})
