//go:build unix

package pgserver

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

const (
	socketPort   = "5432" // appears only in the socket's file name
	socketPrefix = "cqrsflow-pg-"

	// longestSocketSuffix is the longest path that the socket's files add to the parent directory.
	longestSocketSuffix = "/" + socketPrefix + "1234567890/.s.PGSQL." + socketPort + ".lock"
	// maxSocketPath is a safe limit for the path of a socket, in bytes.
	maxSocketPath = 100
)

// socketURL returns the URL of a database on the server whose socket is in dir.
func socketURL(dir, database string) string {
	u := url.URL{Scheme: "postgres", User: url.User(userName), Path: "/" + database}
	u.RawQuery = url.Values{"host": {dir}, "port": {socketPort}, "sslmode": {"disable"}}.Encode()
	return u.String()
}

// makeSocketDir creates a directory for the socket that only the server's user can access. Its path must be short (a
// socket's path has at most 103 bytes on macOS and 107 on Linux) and accessible for the server's user, which may not be
// true for the data directory. It records the path for removeSocketDir.
func (cl *cluster) makeSocketDir(logger *slog.Logger) (string, error) {
	var errs []error
	for _, parent := range []string{os.TempDir(), "/tmp", "/var/tmp", "/dev/shm"} {
		if len(parent)+len(longestSocketSuffix) > maxSocketPath {
			errs = append(errs, fmt.Errorf("%s: the path is too long for a socket", parent))
			continue
		}

		if cl.account != nil && !isWorldAccessible(parent) {
			errs = append(errs, fmt.Errorf("%s: not accessible for %s", parent, cl.account))
			continue
		}

		dir, err := cl.makeSocketDirIn(parent, logger)
		if err != nil {
			errs = append(errs, err)
			continue
		}

		err = errors.Join(cl.account.chown(dir), safefile.WriteFile(filepath.Join(cl.dir, socketName), []byte(dir)))
		if err != nil {
			return "", errors.Join(err, os.Remove(dir))
		}

		return dir, nil
	}

	return "", fmt.Errorf("no place for the server's socket: %w", errors.Join(errs...))
}

// makeSocketDirIn creates the socket's directory in parent. The name follows from the data directory, so that the URL
// stays the same. Other users can predict that name, so an existing directory is never used.
func (cl *cluster) makeSocketDirIn(parent string, logger *slog.Logger) (string, error) {
	digest := sha256.Sum256(fmt.Appendf(nil, "%d %s", os.Geteuid(), cl.dir))
	dir := filepath.Join(parent, fmt.Sprintf("%s%x", socketPrefix, digest[:5]))
	if cl.isAbandoned(dir) {
		_ = os.RemoveAll(dir) // If that fails, the name is taken.
	}

	err := os.Mkdir(dir, 0o700)
	if !errors.Is(err, fs.ErrExist) {
		return dir, err
	}

	logger.Warn("the usual directory of PostgreSQL's socket is taken, so PostgreSQL has another URL until it stops",
		"directory", dir)
	return os.MkdirTemp(parent, socketPrefix)
}

// isAbandoned reports whether dir is a directory of the server's user in which no server listens. It is left over if a
// process was killed, and its data directory was then deleted.
func (cl *cluster) isAbandoned(dir string) bool {
	owner := uint32(os.Geteuid())
	if cl.account != nil {
		owner = cl.account.uid
	}

	info, err := os.Lstat(dir)
	if err != nil || !info.IsDir() || info.Sys().(*syscall.Stat_t).Uid != owner {
		return false
	}

	conn, err := net.DialTimeout("unix", filepath.Join(dir, ".s.PGSQL."+socketPort), time.Second)
	if err == nil {
		_ = conn.Close()
	}

	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
}

// removeSocketDir removes the socket directory of the most recently started server, if that directory still exists.
func (cl *cluster) removeSocketDir() {
	pathFile := filepath.Join(cl.dir, socketName)
	raw, err := os.ReadFile(pathFile)
	if err != nil {
		return
	}

	if dir := string(raw); filepath.IsAbs(dir) && strings.HasPrefix(filepath.Base(dir), socketPrefix) {
		_ = os.RemoveAll(dir) // leftover files do no harm
	}

	_ = os.Remove(pathFile)
}

// isWorldAccessible reports whether all users can access dir.
func isWorldAccessible(dir string) bool {
	const othersMayEnter = 0o001
	for {
		info, err := os.Stat(dir)
		if err != nil || info.Mode().Perm()&othersMayEnter == 0 {
			return false
		}

		parent := filepath.Dir(dir)
		if parent == dir {
			return filepath.IsAbs(dir) // the ancestors of a relative path are unknown
		}

		dir = parent
	}
}
