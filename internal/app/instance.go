package app

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"strconv"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/dirlock"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// takeInstance gives the process a name that no other process has at the same time, so that several can share a data
// directory. The name is taken until the lock is released or the process dies.
//
// Without processor.instance, takeInstance sets it to <host>-<hash of the data directory>-<number>, with the first
// number that is free. A process that restarts thus ends the transactions that it had left open.
func takeInstance(cfg *config.Settings) (lock *dirlock.Lock, err error) {
	if err := ClaimFolders(cfg, instancesDir, storesDir); err != nil {
		return nil, err
	}

	name := &cfg.Processor.Instance
	if *name != "" {
		if lock, err = lockDir(cfg, filepath.Join(cfg.General.Data, instancesDir), *name); errors.Is(err,
			dirlock.ErrLocked) {
			err = fmt.Errorf("%w: %w: each process needs its own %s, or none",
				event.ErrConfig, err, cfg.Name("processor.instance"))
		}

		return lock, err
	}

	data, err := filepath.Abs(cfg.General.Data)
	if err != nil {
		return nil, err
	}

	host, _ := os.Hostname() // if that fails, the hash remains
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(data))
	for n := 0; ; n++ {
		if lock, err = lockDir(cfg, filepath.Join(data, instancesDir), strconv.Itoa(n)); errors.Is(err,
			dirlock.ErrLocked) {
			continue
		}

		*name = fmt.Sprintf("%s-%08x-%d", host, hash.Sum32(), n)
		return lock, err
	}
}

// lockDir creates a directory, if necessary, and locks it with the file name in it. The error wraps dirlock.ErrLocked
// if another process has it.
func lockDir(cfg *config.Settings, dir, name string) (*dirlock.Lock, error) {
	err := os.MkdirAll(dir, 0o700)
	var lock *dirlock.Lock
	if err == nil {
		lock, err = dirlock.Acquire(dir, name)
	}
	if err != nil && !errors.Is(err, dirlock.ErrLocked) {
		err = unwritable(cfg, err)
	}

	return lock, err
}
