package app

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/nofollow"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// folderMark is the file that marks a folder in the data directory as cqrsflow's. The data directory can be any folder,
// such as a project's root, where somebody else may have a folder "postgres" or "kafka".
const folderMark = ".cqrsflow-owned"

// Contents returns what a folder in the data directory has besides the mark; nothing if it does not exist. If it has
// something, but no mark, the error wraps event.ErrConfig.
func Contents(cfg *config.Settings, name string) (names []string, err error) {
	dir := filepath.Join(cfg.General.Data, name)
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, unwritable(cfg, err)
	}

	for _, e := range entries {
		if e.Name() != folderMark {
			names = append(names, e.Name())
		}
	}

	if len(entries) > 0 && len(names) == len(entries) {
		return nil, fmt.Errorf("%w: cqrsflow needs the folder %s, but has not made it (it has no file %s), so it is "+
			"left alone: move it, or choose another directory with %s",
			event.ErrConfig, dir, folderMark, cfg.Name("data"))
	}

	return names, nil
}

// ClaimFolders creates and marks folders in the data directory, unless they are marked already. Processes may do that
// concurrently.
func ClaimFolders(cfg *config.Settings, names ...string) error {
	for _, name := range names {
		dir := filepath.Join(cfg.General.Data, name)
		if _, err := Contents(cfg, name); err != nil {
			return err
		}

		err := os.MkdirAll(dir, 0o700)
		if err == nil {
			err = nofollow.Touch(filepath.Join(dir, folderMark))
		}
		if err != nil {
			return unwritable(cfg, err)
		}
	}

	return nil
}

// emptyFolders deletes what is in folders of the data directory, or nothing if one of them is somebody else's. The
// marks stay, so that it can be interrupted and repeated.
func emptyFolders(cfg *config.Settings, names ...string) error {
	var doomed []string
	for _, name := range names {
		found, err := Contents(cfg, name)
		if err != nil {
			return err
		}

		for _, entry := range found {
			doomed = append(doomed, filepath.Join(cfg.General.Data, name, entry))
		}
	}

	for _, path := range doomed {
		if err := os.RemoveAll(path); err != nil {
			return fmt.Errorf("reset: %w", err)
		}
	}

	return nil
}

func unwritable(cfg *config.Settings, err error) error {
	return fmt.Errorf("%w: the data directory is not writable: %w; choose another with %s",
		event.ErrConfig, err, cfg.Name("data"))
}
