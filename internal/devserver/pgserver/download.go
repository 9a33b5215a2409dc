//go:build unix

package pgserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"

	embedded "github.com/fergusstrange/embedded-postgres"

	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// RepositoryEnv is the environment variable with the URL of the Maven repository from which binaries are downloaded.
// The default is Maven Central.
const RepositoryEnv = "CQRSFLOW_POSTGRES_REPOSITORY"

// The version that is downloaded if there is no local installation.
const (
	downloadVersion = embedded.V18
	downloadMajor   = 18
)

// ensureDownloaded returns the directory of the downloaded binaries. It downloads them if they are not in the cache.
func ensureDownloaded(ctx context.Context, cache string, acc *account, logger *slog.Logger) (string, error) {
	if cache == "" {
		var err error
		if cache, err = defaultCache(acc); err != nil {
			return "", err
		}
	}

	home := filepath.Join(cache, "postgresql-"+string(downloadVersion))
	bin := filepath.Join(home, "bin")
	if _, err := os.Stat(bin); err == nil {
		return bin, nil
	}

	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}

	workDir, err := os.MkdirTemp(cache, "fetching-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(workDir) //nolint:errcheck // leftover files in a cache are harmless

	logger.Warn("downloading PostgreSQL, once, about 10 MB", "version", string(downloadVersion), "to", home)
	if err := fetch(ctx, workDir); err != nil {
		return "", err
	}

	unpacked := filepath.Join(workDir, "unpacked")
	if acc != nil { // the server's user needs access, regardless of the umask
		if err := makeReadable(unpacked); err != nil {
			return "", err
		}
	}

	// If another process was faster, the directory already contains the same version.
	if err := os.Rename(unpacked, home); err != nil && !errors.Is(err, fs.ErrExist) {
		if _, statErr := os.Stat(bin); statErr != nil {
			return "", err
		}
	}

	return bin, nil
}

// fetch downloads the binaries and unpacks them to the directory "unpacked" in workDir.
//
// The library has no function that only downloads. Its Start downloads and unpacks, creates a database unless the data
// directory contains one, and then starts the server. So fetch passes a data directory that contains only the file
// PG_VERSION, which makes Start fail after the download. It then ignores the error and checks whether the binaries
// exist. Start takes no context. If ctx ends, fetch returns without waiting for Start, because the process is about to
// exit.
func fetch(ctx context.Context, workDir string) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	data := filepath.Join(workDir, "no-data")
	if err := os.MkdirAll(data, 0o700); err != nil {
		return err
	}

	if err := os.WriteFile(filepath.Join(data, "PG_VERSION"), fmt.Appendln(nil, downloadMajor), 0o600); err != nil {
		return err
	}

	port, err := freePort() // the library only checks that it is free
	if err != nil {
		return err
	}

	cfg := embedded.DefaultConfig().Version(downloadVersion).Port(port).Logger(io.Discard).
		CachePath(workDir).RuntimePath(filepath.Join(workDir, "runtime")).
		BinariesPath(filepath.Join(workDir, "unpacked")).DataPath(data)
	if repo := os.Getenv(RepositoryEnv); repo != "" {
		cfg = cfg.BinaryRepositoryURL(repo)
	}

	server := embedded.NewDatabase(cfg)
	done := make(chan error, 1)
	go func() {
		err := server.Start()
		if err == nil { // not expected, but a server that has started must be stopped
			err = server.Stop()
		}

		done <- err
	}()
	select {
	case err = <-done:
	case <-ctx.Done():
		return ctx.Err()
	}

	for _, program := range []string{"initdb", "postgres"} {
		if _, statErr := os.Stat(filepath.Join(workDir, "unpacked", "bin", program)); statErr != nil {
			return errors.Join(secret.RedactError(err), statErr)
		}
	}

	return ctx.Err()
}

// defaultCache returns the directory for downloads. If the server runs as another user (acc is not nil), the directory
// is outside root's home, so that this user can read it.
func defaultCache(acc *account) (string, error) {
	if acc != nil {
		return "/var/cache/cqrsflow", nil
	}

	dir, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}

	return filepath.Join(dir, "cqrsflow"), nil
}

// freePort returns a TCP port that is currently unused.
func freePort() (uint32, error) {
	ln, err := net.Listen("tcp", "localhost:0")
	if err != nil {
		return 0, err
	}

	port := ln.Addr().(*net.TCPAddr).Port
	return uint32(port), ln.Close()
}

// makeReadable lets all users read the files in dir, and run those that the owner can run.
func makeReadable(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Type()&fs.ModeSymlink != 0 {
			return err
		}

		info, err := d.Info()
		if err != nil {
			return err
		}

		const allRead, ownerExecute, allExecute = 0o444, 0o100, 0o111
		mode := info.Mode().Perm() | allRead
		if d.IsDir() || mode&ownerExecute != 0 {
			mode |= allExecute
		}

		return os.Chmod(path, mode)
	})
}
