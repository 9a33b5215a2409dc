// Package datadir manages the data directory of a process: its folders, its locks and its generated secrets.
package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// The folders in the data directory. Only these folders are ever emptied, and only if they contain the marker file.
const (
	// Kafka and Postgres contain the data of the embedded servers.
	Kafka    = "kafka"
	Postgres = "postgres"
	// Secrets contains the generated secrets of a process with an embedded Kafka. Outbox contains the emails of such a
	// process.
	Secrets = "identity"
	Outbox  = "outbox"
	// Stores contains the local stores of command processors.
	Stores = "stores"
	// instances contains a locked file for each running process.
	instances = "processes"
)

// markerFile marks a folder as created by cqrsflow. The data directory can be any folder, such as the root of a
// project, which may already contain an unrelated folder "postgres" or "kafka".
const markerFile = ".cqrsflow-owned"

// Contents returns the names of the entries of a folder in the data directory, without the marker file. A folder that
// does not exist has no entries. If the folder has entries but no marker file, the error wraps event.ErrConfig.
func Contents(settings *config.Settings, folder string) ([]string, error) {
	dir := filepath.Join(settings.General.Data, folder)
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, notWritableError(settings, err)
	}

	var names []string
	marked := false
	for _, entry := range entries {
		if entry.Name() == markerFile {
			marked = true
		} else {
			names = append(names, entry.Name())
		}
	}

	if len(names) > 0 && !marked {
		return nil, fmt.Errorf("%w: cqrsflow needs the folder %s, but did not create it (it has no file %s) and will "+
			"not change it: move it, or choose another directory with %s",
			event.ErrConfig, dir, markerFile, settings.Name("data"))
	}

	return names, nil
}

// Claim creates folders in the data directory and puts the marker file into each, unless that has been done before.
// Several processes may call it concurrently.
func Claim(settings *config.Settings, folders ...string) error {
	for _, folder := range folders {
		if _, err := Contents(settings, folder); err != nil {
			return err
		}

		dir := filepath.Join(settings.General.Data, folder)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return notWritableError(settings, err)
		}

		if err := safefile.Touch(filepath.Join(dir, markerFile)); err != nil {
			return notWritableError(settings, err)
		}
	}

	return nil
}

// Reset deletes the data of earlier runs, but no other files in the data directory.
func Reset(settings *config.Settings) error {
	return emptyFolders(settings, Kafka, Postgres, Stores, instances, Secrets, Outbox)
}

// ResetStores deletes the local stores of command processors.
func ResetStores(settings *config.Settings) error { return emptyFolders(settings, Stores) }

// emptyFolders deletes the contents of folders in the data directory. It deletes nothing if one of the folders does
// not belong to cqrsflow. The marker files stay, so that an interrupted call can be repeated.
func emptyFolders(settings *config.Settings, folders ...string) error {
	var paths []string
	for _, folder := range folders {
		entries, err := Contents(settings, folder)
		if err != nil {
			return err
		}

		for _, entry := range entries {
			paths = append(paths, filepath.Join(settings.General.Data, folder, entry))
		}
	}

	for _, path := range paths {
		if err := os.RemoveAll(path); err != nil {
			return fmt.Errorf("reset: %w", err)
		}
	}

	return nil
}

func notWritableError(settings *config.Settings, err error) error {
	return fmt.Errorf("%w: the data directory is not writable: %w; choose another with %s",
		event.ErrConfig, err, settings.Name("data"))
}

// GitIgnore keeps the DevFile, the secrets and the data in a data directory out of Git.
func GitIgnore(dir string) error {
	return safefile.GitIgnore(dir, DevFileName, Secrets, Outbox, Kafka, Postgres, Stores)
}
