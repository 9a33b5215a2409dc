package datadir

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"strconv"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// LockInstance gives the process a name that no other running process has, so that several processes can share a data
// directory. The name is reserved until the lock is released or the process ends.
//
// If the "processor.instance" setting is empty, LockInstance sets it to <host>-<hash of the data directory>-<number>,
// with the first free number. A restarted process therefore gets its old name, which lets it end the Kafka transactions
// that it had left open.
func LockInstance(settings *config.Settings) (*safefile.DirLock, error) {
	if err := Claim(settings, instances, Stores); err != nil {
		return nil, err
	}

	if name := settings.Processor.Instance; name != "" {
		lock, err := lockFile(settings, filepath.Join(settings.General.Data, instances), name)
		if errors.Is(err, safefile.ErrLocked) {
			return nil, fmt.Errorf("%w: %w: each process needs its own %s, or none",
				event.ErrConfig, err, settings.Name("processor.instance"))
		}

		return lock, err
	}

	dataDir, err := filepath.Abs(settings.General.Data)
	if err != nil {
		return nil, err
	}

	host, _ := os.Hostname() // Without a host name, the name still contains the hash.
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(dataDir))
	for number := 0; ; number++ {
		lock, err := lockFile(settings, filepath.Join(dataDir, instances), strconv.Itoa(number))
		if errors.Is(err, safefile.ErrLocked) {
			continue
		}

		settings.Processor.Instance = fmt.Sprintf("%s-%08x-%d", host, hash.Sum32(), number)
		return lock, err
	}
}

// LockServers locks the data directory for a process with embedded servers. It also makes the directory's path in the
// settings absolute.
func LockServers(settings *config.Settings) (*safefile.DirLock, error) {
	dir, err := filepath.Abs(settings.General.Data)
	if err != nil {
		return nil, err
	}

	settings.General.Data = dir
	lock, err := lockFile(settings, dir, DevLockName)
	if errors.Is(err, safefile.ErrLocked) {
		return nil, fmt.Errorf(
			"%w: another cqrsflow is running its servers in this directory: %w; stop it, or choose another with %s",
			event.ErrConfig, err, settings.Name("data"))
	}

	return lock, err
}

// lockFile creates dir if necessary, and locks the file with the given name in it. The error wraps safefile.ErrLocked
// if another process holds the lock.
func lockFile(settings *config.Settings, dir, name string) (*safefile.DirLock, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, notWritableError(settings, err)
	}

	lock, err := safefile.LockDir(dir, name)
	if err != nil && !errors.Is(err, safefile.ErrLocked) {
		return nil, notWritableError(settings, err)
	}

	return lock, err
}
