//go:build unix

package pgserver

import (
	"archive/zip"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

// template is an archive of a cluster as initdb has left it. Extracting it takes a fifth of the time of initdb. It is
// one file with checksums, so that a program that cleans the cache cannot leave a part of a cluster behind.
type template struct{ path string }

// findTemplate returns the template of an installation, which may not exist yet. cacheDir is Config.CacheDir.
func findTemplate(cacheDir string, acc *account, bin *binaries) (_ template, err error) {
	if cacheDir == "" {
		if cacheDir, err = defaultCache(acc); err != nil {
			return template{}, err
		}
	}

	// A package manager can replace the programs without changing their version.
	program, err := os.Stat(bin.path("postgres"))
	if err != nil {
		return template{}, err
	}

	origin := sha256.Sum256(fmt.Append(nil, bin.dir, program.Size(), program.ModTime().UnixNano(), bin.initArgs()))
	name := fmt.Sprintf("cluster-%s-%x.zip", bin.version, origin[:8])
	return template{path: filepath.Join(cacheDir, name)}, nil
}

// extract fills an empty directory that only this process's user can access, and then gives it to the account.
func (t template) extract(dir string, acc *account) error {
	archive, err := zip.OpenReader(t.path)
	if err != nil {
		return err
	}
	defer func() { _ = archive.Close() }() // it was only read

	if err := os.CopyFS(dir, archive); err != nil {
		return fmt.Errorf("extract %s: %w", t.path, err)
	}

	// The directory itself comes last, so that the account cannot replace a file with a link in the meantime.
	for _, file := range archive.File {
		if err := acc.chown(filepath.Join(dir, file.Name)); err != nil {
			return err
		}
	}

	return acc.chown(dir)
}

// save creates or replaces the template. Several processes can do that at the same time.
func (t template) save(dir string) error {
	cluster, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = cluster.Close() }() // it was only read

	// Other users must be able to run the programs that are downloaded into the same directory.
	if err := os.MkdirAll(filepath.Dir(t.path), 0o755); err != nil {
		return err
	}

	removeOldTemplates(filepath.Dir(t.path))
	return safefile.Replace(t.path, "cluster-*.unfinished", func(file *os.File) error {
		archive := zip.NewWriter(file)
		return errors.Join(archive.AddFS(cluster.FS()), archive.Close())
	})
}

// removeOldTemplates removes the templates of former installations, and those that a killed process did not finish. A
// template that is still needed is simply created again.
func removeOldTemplates(cacheDir string) {
	const maxAge = 30 * 24 * time.Hour
	for _, pattern := range []string{"cluster-*.zip", "cluster-*.unfinished"} {
		paths, _ := filepath.Glob(filepath.Join(cacheDir, pattern)) // fails only for a bad pattern
		for _, path := range paths {
			if info, err := os.Lstat(path); err == nil && time.Since(info.ModTime()) > maxAge {
				_ = os.Remove(path) // the next template tries again
			}
		}
	}
}
